// Writes to a topic with kafka-go and reads it in a group. Usage: kafka-go-traffic BROKERS TOPIC
//
// Prints "ready" after the first record was read, and one line for each failed write. After SIGTERM, it stops
// writing, and prints "complete" once it has read every acknowledged record.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/segmentio/kafka-go"
)

func main() {
	brokers, topic := strings.Split(os.Args[1], ","), os.Args[2]
	running, _ := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	var written, seen sync.Map
	var writers sync.WaitGroup
	// The default of 6 s keeps a stale leader for long. The short time sees nearly every state of the metadata.
	for _, ttl := range []time.Duration{6 * time.Second, 10 * time.Millisecond} {
		writer := &kafka.Writer{
			Addr:         kafka.TCP(brokers...),
			Topic:        topic,
			RequiredAcks: kafka.RequireAll,
			BatchTimeout: time.Millisecond,
			// For slow machines. A partition without a leader fails a write at once, whatever this value is.
			MaxAttempts: 60,
			Transport:   &kafka.Transport{MetadataTTL: ttl},
		}
		writers.Add(1)
		go func(name string) {
			defer writers.Done()
			for round := 0; running.Err() == nil; round++ {
				messages := make([]kafka.Message, 12)
				for index := range messages {
					messages[index].Value = []byte(fmt.Sprint(name, " ", round, " ", index))
				}
				if err := writer.WriteMessages(context.Background(), messages...); err != nil {
					fmt.Println("failed:", describe(err))
					continue
				}
				for _, message := range messages {
					written.Store(string(message.Value), true)
				}
			}
		}(ttl.String())
	}
	go read(brokers, topic, &seen)
	writers.Wait()
	written.Range(func(value, _ any) bool {
		for _, found := seen.Load(value); !found; _, found = seen.Load(value) {
			time.Sleep(10 * time.Millisecond)
		}
		return true
	})
	fmt.Println("complete")
}

func read(brokers []string, topic string, seen *sync.Map) {
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers:                brokers,
		Topic:                  topic,
		GroupID:                topic,
		MaxWait:                100 * time.Millisecond,
		CommitInterval:         100 * time.Millisecond,
		WatchPartitionChanges:  true,
		PartitionWatchInterval: 500 * time.Millisecond,
		JoinGroupBackoff:       500 * time.Millisecond,
	})
	var ready sync.Once
	for {
		message, err := reader.ReadMessage(context.Background())
		if err != nil {
			log.Println("read:", err)
			continue
		}
		seen.Store(string(message.Value), true)
		ready.Do(func() { fmt.Println("ready") })
	}
}

func describe(err error) string {
	if all, ok := err.(kafka.WriteErrors); ok {
		for _, one := range all {
			if one != nil {
				return one.Error()
			}
		}
	}
	return err.Error()
}
