// franz-go's part of check_contracts.py.
package main

import (
	"context"
	"fmt"
	"os"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

func main() {
	ctx, topic, batches := context.Background(), os.Args[2], os.Args[3:]
	client, err := kgo.NewClient(kgo.SeedBrokers(strings.Split(os.Args[1], ",")...), kgo.DefaultProduceTopic(topic), kgo.ManualFlushing(),
		kgo.ConsumeTopics(topic), kgo.FetchMaxPartitionBytes(1))
	if err != nil {
		panic(err)
	}
	defer client.Close()
	for _, batch := range batches {
		for _, value := range strings.Fields(batch) {
			client.Produce(ctx, kgo.StringRecord(value), func(_ *kgo.Record, err error) {
				if err != nil {
					fmt.Println("error", err)
				}
			})
		}
		if err := client.Flush(ctx); err != nil {
			panic(err)
		}
	}
	for {
		for _, record := range client.PollFetches(ctx).Records() {
			fmt.Println("read", record.Offset)
			if string(record.Value) == batches[len(batches)-1] {
				return
			}
		}
	}
}
