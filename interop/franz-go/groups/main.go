// The client of `cargo xtask bench groups`. Usage: groups BOOTSTRAP TOPIC. It reads orders, and prints the seconds that each took.
//
//	members N      grow or shrink a consumer group to N members, and wait until it is balanced
//	fill N BATCH   produce N records of 100 bytes, in batches of BATCH
//	drain N BATCH  accept these records in a new share group, BATCH per fetch; the time starts with the first record
package main

import (
	"bufio"
	"context"
	"fmt"
	"log"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	patience = 2 * time.Minute
	workers  = 8
)

var (
	ctx        = context.Background()
	topic      = os.Args[2]
	group      = fmt.Sprint("bench-", time.Now().UnixNano())
	partitions int
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func connect(options ...kgo.Opt) *kgo.Client {
	return must(kgo.NewClient(append(options, kgo.SeedBrokers(os.Args[1]), kgo.DisableClientMetrics())...))
}

func await(holds func() bool) {
	for !holds() {
		time.Sleep(5 * time.Millisecond)
	}
}

type consumerGroup struct {
	members []*kgo.Client
	lock    sync.Mutex
	owners  map[int32]*kgo.Client
}

func (g *consumerGroup) assigned(_ context.Context, member *kgo.Client, added map[string][]int32) {
	g.lock.Lock()
	defer g.lock.Unlock()
	for _, partition := range added[topic] {
		if owner := g.owners[partition]; owner != nil && owner != member {
			log.Fatalf("partition %d has two owners", partition)
		}
		g.owners[partition] = member
	}
}

func (g *consumerGroup) revoked(_ context.Context, member *kgo.Client, removed map[string][]int32) {
	g.lock.Lock()
	defer g.lock.Unlock()
	for _, partition := range removed[topic] {
		if g.owners[partition] == member {
			delete(g.owners, partition)
		}
	}
}

func (g *consumerGroup) isBalanced() bool {
	g.lock.Lock()
	defer g.lock.Unlock()
	counts := map[*kgo.Client]int{}
	for _, owner := range g.owners {
		counts[owner]++
	}
	total := 0
	for _, member := range g.members {
		if extra := counts[member] - partitions/len(g.members); extra < 0 || extra > 1 {
			return false
		}
		total += counts[member]
	}
	return total == partitions || len(g.members) == 0
}

func (g *consumerGroup) resize(size int) {
	for len(g.members) < size {
		member := connect(kgo.ConsumerGroup(group), kgo.ConsumeTopics(topic), kgo.ServerSideBalancer(), kgo.DisableAutoCommit(),
			kgo.OnPartitionsAssigned(g.assigned), kgo.OnPartitionsRevoked(g.revoked), kgo.OnPartitionsLost(g.revoked))
		member.PauseFetchTopics(topic)
		g.members = append(g.members, member)
	}
	var leaving sync.WaitGroup
	for _, member := range g.members[size:] {
		leaving.Go(member.Close)
	}
	leaving.Wait()
	g.members = g.members[:size]
	await(g.isBalanced)
}

// Without the consumer protocol, franz-go silently uses the classic one.
func checkProtocol(admin *kadm.Client) {
	if _, found := must(admin.ListGroupsByType(ctx, []string{"consumer"}))[group]; !found {
		log.Fatal("the group doesn't use the consumer protocol")
	}
}

func fill(records, batch int) {
	producer := connect(kgo.ManualFlushing(), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer producer.Close()
	value := make([]byte, 100)
	for number := range records {
		record := &kgo.Record{Topic: topic, Partition: int32(number % partitions), Value: value}
		producer.Produce(ctx, record, func(_ *kgo.Record, err error) { check(err) })
		if (number+1)%(batch*partitions) == 0 || number+1 == records {
			check(producer.Flush(ctx))
		}
	}
}

func startAtEarliest(client *kgo.Client) {
	request := kmsg.NewPtrIncrementalAlterConfigsRequest()
	request.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig,
		ResourceName: group,
		Configs:      []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}
	check(kerr.ErrorForCode(must(request.RequestWith(ctx, client)).Resources[0].ErrorCode))
}

func drain(records, batch int) time.Duration {
	seen := make([]atomic.Bool, records)
	began := sync.OnceValue(time.Now)
	polling, stop := context.WithCancel(ctx)
	defer stop()
	var accepted atomic.Int64
	var running sync.WaitGroup
	for range workers {
		// The last acknowledgements wait for a fetch that finds nothing.
		worker := connect(kgo.ShareGroup(group), kgo.ConsumeTopics(topic), kgo.ShareMaxRecords(int32(batch)), kgo.FetchMaxWait(50*time.Millisecond),
			kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) { check(results.Error()) }))
		defer worker.Close()
		running.Go(func() {
			for polling.Err() == nil {
				fetches := worker.PollFetches(polling)
				fetches.EachRecord(func(record *kgo.Record) {
					began()
					if seen[int(record.Offset)*partitions+int(record.Partition)].Swap(true) {
						log.Fatalf("offset %d of partition %d came twice", record.Offset, record.Partition)
					}
				})
				worker.MarkAcks(kgo.AckAccept)
				if accepted.Add(int64(fetches.NumRecords())) == int64(records) {
					stop()
				}
			}
			check(worker.FlushAcks(ctx))
		})
	}
	running.Wait()
	return time.Since(began())
}

func main() {
	client := connect(kgo.MetadataMinAge(10 * time.Millisecond))
	admin := kadm.NewClient(client)
	consumers := consumerGroup{owners: map[int32]*kgo.Client{}}
	for orders := bufio.NewScanner(os.Stdin); orders.Scan(); {
		order := orders.Text()
		limit := time.AfterFunc(patience, func() { log.Fatalf("`%s` took more than %v", order, patience) })
		for ; partitions == 0; time.Sleep(10 * time.Millisecond) {
			partitions = len(must(admin.ListTopics(ctx, topic))[topic].Partitions)
		}
		var verb string
		var count, batch int
		fmt.Sscan(order, &verb, &count, &batch)
		began := time.Now()
		var took time.Duration
		switch verb {
		case "members":
			consumers.resize(count)
			took = time.Since(began)
			if count > 0 {
				checkProtocol(admin)
			}
		case "fill":
			fill(count, batch)
			took = time.Since(began)
		case "drain":
			startAtEarliest(client)
			took = drain(count, batch)
		default:
			log.Fatalf("there is no order `%s`", order)
		}
		limit.Stop()
		fmt.Println(took.Seconds())
	}
}
