// A transactional pipeline, and the programs that feed and read it. Both writers abort every third transaction.
//
// Arguments: BOOTSTRAP, and then "produce TOPIC FROM TO", "copy ID INPUT LIMIT" or "print TOPIC".
package main

import (
	"context"
	"fmt"
	"io"
	"os"
	"strconv"

	"github.com/twmb/franz-go/pkg/kgo"
)

var background = context.Background()

func main() {
	stopped, stop := context.WithCancel(background)
	go func() {
		io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	common := []kgo.Opt{kgo.SeedBrokers(os.Args[1]), kgo.FetchIsolationLevel(kgo.ReadCommitted())}
	switch args := os.Args[3:]; os.Args[2] {
	case "produce":
		produce(common, args[0], must(strconv.Atoi(args[1])), must(strconv.Atoi(args[2])))
	case "copy":
		copyRecords(stopped, common, args[0], args[1], must(strconv.Atoi(args[2])))
	case "print":
		client := must(kgo.NewClient(append(common, kgo.ConsumeTopics(args[0]))...))
		for stopped.Err() == nil {
			client.PollFetches(stopped).EachRecord(func(record *kgo.Record) { fmt.Println(string(record.Value)) })
		}
	}
}

// Commits the numbers in [from, to).
func produce(common []kgo.Opt, topic string, from, to int) {
	client := must(kgo.NewClient(append(common, kgo.TransactionalID(topic), kgo.DefaultProduceTopic(topic))...))
	defer client.Close()
	for attempt := 1; from < to; attempt++ {
		var records []*kgo.Record
		for number := from; number < min(from+50, to); number++ {
			records = append(records, kgo.KeyStringRecord(strconv.Itoa(number), strconv.Itoa(number)))
		}
		check(client.BeginTransaction())
		check(client.ProduceSync(background, records...).FirstErr())
		check(client.EndTransaction(background, attempt%3 != 0))
		if attempt%3 != 0 {
			from += len(records)
		}
	}
}

// Copies about `limit` records to ID-output, or fewer if stdin is closed first.
func copyRecords(stopped context.Context, common []kgo.Opt, id, input string, limit int) {
	session := must(kgo.NewGroupTransactSession(append(common, kgo.TransactionalID(id), kgo.ConsumerGroup(id),
		kgo.ConsumeTopics(input), kgo.DefaultProduceTopic(id+"-output"))...))
	defer session.Close()
	for attempt := 1; limit > 0 && stopped.Err() == nil; attempt++ {
		var records []*kgo.Record
		session.PollRecords(stopped, 40).EachRecord(func(record *kgo.Record) {
			records = append(records, kgo.KeySliceRecord(record.Key, record.Value))
		})
		check(session.Begin())
		check(session.ProduceSync(background, records...).FirstErr())
		if must(session.End(background, attempt%3 != 0)) {
			limit -= len(records)
		}
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}
