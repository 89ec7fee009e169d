// Run `go run orders.go produce`, then `go run orders.go consume`.
package main

import (
	"cmp"
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	if os.Args[1] == "produce" {
		produce()
	} else {
		consume()
	}
}

func connect(options ...kgo.Opt) *kgo.Client {
	servers := kgo.SeedBrokers(cmp.Or(os.Getenv("MAINSTEM_BOOTSTRAP"), "127.0.0.1:9092"))
	client, err := kgo.NewClient(append(options, servers)...)
	if err != nil {
		log.Fatal(err)
	}
	return client
}

func produce() {
	client := connect(kgo.DefaultProduceTopic("orders"))
	defer client.Close()
	for _, customer := range []string{"ada", "bo", "chen"} {
		order := fmt.Sprintf(`{"customer": %q, "app": "go"}`, customer)
		if err := client.ProduceSync(context.Background(), kgo.KeyStringRecord(customer, order)).FirstErr(); err != nil {
			log.Fatal(err)
		}
	}
}

func consume() {
	client := connect(kgo.ConsumerGroup("go"), kgo.ConsumeTopics("orders"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.AutoCommitMarks())
	defer client.Close()
	running, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	for {
		fetches := client.PollFetches(running)
		if running.Err() != nil {
			return
		}
		fetches.EachError(func(_ string, _ int32, err error) { log.Print(err) })
		for _, record := range fetches.Records() {
			fmt.Println(record.Partition, string(record.Value)) // your work
			client.MarkCommitRecords(record)
		}
	}
}
