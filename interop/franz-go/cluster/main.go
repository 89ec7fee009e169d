// The plain load from franz-go: see ../../cluster/history.py. Usage: cluster BOOTSTRAP
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const topic, partitions = "franz-go-plain", 3

func note(words ...any) {
	fmt.Println(append([]any{time.Now().UnixMilli()}, words...)...)
}

func connect(options ...kgo.Opt) *kgo.Client {
	seeds := kgo.SeedBrokers(strings.Split(os.Args[1], ",")...)
	client, err := kgo.NewClient(append(options, seeds, kgo.MetadataMinAge(500*time.Millisecond))...)
	if err != nil {
		log.Fatal(err)
	}
	return client
}

func produce(draining *atomic.Bool) {
	producer, number := connect(kgo.RecordPartitioner(kgo.ManualPartitioner())), 0
	for ; !draining.Load(); number++ {
		record := &kgo.Record{Topic: topic, Partition: int32(number % partitions), Value: []byte(strconv.Itoa(number))}
		producer.Produce(context.Background(), record, func(record *kgo.Record, err error) {
			if err != nil {
				note("failed", err)
			} else {
				note("acked", record.Partition, record.Offset, string(record.Value))
			}
		})
		time.Sleep(20 * time.Millisecond)
	}
	if err := producer.Flush(context.Background()); err != nil {
		log.Fatal(err)
	}
	note("sent", number)
}

func read() {
	assigned := func(context.Context, *kgo.Client, map[string][]int32) { note("assigned", "a") }
	member := connect(kgo.ConsumerGroup("franz-go-readers"), kgo.ConsumeTopics(topic), kgo.SessionTimeout(10*time.Second), kgo.OnPartitionsAssigned(assigned))
	for {
		fetches := member.PollFetches(context.Background())
		fetches.EachError(func(_ string, _ int32, err error) { note("error", "a", err) })
		fetches.EachRecord(func(record *kgo.Record) {
			note("read", "a", topic, record.Partition, record.Offset, string(record.Value))
		})
	}
}

func main() {
	var draining atomic.Bool
	go produce(&draining)
	go read()
	for input := bufio.NewScanner(os.Stdin); input.Scan(); {
		draining.Store(true)
	}
}
