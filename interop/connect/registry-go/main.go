// Confluent's Go serializers. check_registry.py describes the input and the output.
package main

import (
	"encoding/json"
	"errors"
	"os"

	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/rest"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/avrov2"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/jsonschema"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/protobuf"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

type Money struct {
	Cents int `json:"cents" avro:"cents"`
}

type Order struct {
	Customer string `json:"customer" avro:"customer"`
	Price    Money  `json:"price" avro:"price"`
}

type Job struct {
	URL, Name   string
	Descriptors []byte
	Order       Order
	Records     []struct {
		Format, Topic string
		Value         []byte
	}
}

func main() {
	var job Job
	check(json.NewDecoder(os.Stdin).Decode(&job))
	_, err := job.connect().Register("python-avro-value", schemaregistry.SchemaInfo{Schema: `"int"`}, false)
	var refusal *rest.Error
	if !errors.As(err, &refusal) {
		panic(err)
	}
	check(json.NewEncoder(os.Stdout).Encode(map[string]any{"written": job.write(), "read": job.read(), "refusal": refusal.Code}))
}

func (job *Job) write() map[string][]byte {
	client, message := job.connect(), job.emptyMessage()
	check(protojson.Unmarshal(must(json.Marshal(job.Order)), message))
	toAvro := must(avrov2.NewSerializer(client, serde.ValueSerde, avrov2.NewSerializerConfig()))
	toJSON := must(jsonschema.NewSerializer(client, serde.ValueSerde, jsonschema.NewSerializerConfig()))
	toProtobuf := must(protobuf.NewSerializer(client, serde.ValueSerde, protobuf.NewSerializerConfig()))
	return map[string][]byte{
		"avro":     must(toAvro.Serialize(job.Name+"-avro", &job.Order)),
		"json":     must(toJSON.Serialize(job.Name+"-json", &job.Order)),
		"protobuf": must(toProtobuf.Serialize(job.Name+"-protobuf", message)),
	}
}

func (job *Job) read() []Order {
	client := job.connect()
	fromAvro := must(avrov2.NewDeserializer(client, serde.ValueSerde, avrov2.NewDeserializerConfig()))
	fromJSON := must(jsonschema.NewDeserializer(client, serde.ValueSerde, jsonschema.NewDeserializerConfig()))
	fromProtobuf := must(protobuf.NewDeserializer(client, serde.ValueSerde, protobuf.NewDeserializerConfig()))
	check(fromProtobuf.ProtoRegistry.RegisterMessage(job.emptyMessage().Type()))
	orders := make([]Order, len(job.Records))
	for at, record := range job.Records {
		switch record.Format {
		case "avro":
			check(fromAvro.DeserializeInto(record.Topic, record.Value, &orders[at]))
		case "json":
			check(fromJSON.DeserializeInto(record.Topic, record.Value, &orders[at]))
		case "protobuf":
			message := must(fromProtobuf.Deserialize(record.Topic, record.Value)).(proto.Message)
			check(json.Unmarshal(must(protojson.Marshal(message)), &orders[at]))
		}
	}
	return orders
}

func (job *Job) connect() schemaregistry.Client {
	return must(schemaregistry.NewClient(schemaregistry.NewConfig(job.URL)))
}

func (job *Job) emptyMessage() *dynamicpb.Message {
	var set descriptorpb.FileDescriptorSet
	check(proto.Unmarshal(job.Descriptors, &set))
	order := must(must(protodesc.NewFiles(&set)).FindDescriptorByName("shop.Order"))
	return dynamicpb.NewMessage(order.(protoreflect.MessageDescriptor))
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
