import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.ThreadLocalRandom;
import java.util.concurrent.locks.LockSupport;
import java.util.stream.IntStream;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/**
 * Runs one measurement per input line "BOOTSTRAP TOPIC PARTITIONS RATE SECONDS", so that this JVM stays warm. Prints "measuring"
 * after a lead time, then the seconds that the measured records took, and then their latencies in µs, in the order of sending.
 * All client settings are the defaults.
 */
class EverydayLoad {
  static final int PRODUCERS = 4;
  static final int RECORD_BYTES = 1024;
  static final int LEAD_SECONDS = 3;

  public static void main(String[] args) throws Exception {
    for (var input = new Scanner(System.in); input.hasNext(); )
      measure(Map.of("bootstrap.servers", input.next()), input.next(), input.nextInt(), input.nextInt(), input.nextInt());
  }

  static void measure(Map<String, Object> config, String topic, int partitions, int rate, int seconds) throws Exception {
    try (var consumer = new KafkaConsumer<>(config, new IntegerDeserializer(), new ByteArrayDeserializer())) {
      var assigned = IntStream.range(0, partitions).mapToObj(index -> new TopicPartition(topic, index)).toList();
      consumer.assign(assigned);
      consumer.endOffsets(assigned).forEach(consumer::seek);
      var sender = new Thread(() -> send(config, topic, partitions, rate, seconds));
      sender.start();
      var latenciesUs = new long[rate * seconds];
      long startNs = 0;
      for (int count = 0; count < latenciesUs.length; ) {
        var records = consumer.poll(Duration.ofMinutes(1));
        if (records.isEmpty()) System.exit(1);
        for (var record : records) {
          if (record.key() < 0) continue;
          long scheduledNs = ByteBuffer.wrap(record.value()).getLong();
          if (record.key() == 0) startNs = scheduledNs;
          latenciesUs[record.key()] = (System.nanoTime() - scheduledNs) / 1000;
          count++;
        }
      }
      double elapsedSeconds = (System.nanoTime() - startNs) / 1e9;
      sender.join();
      System.out.println(elapsedSeconds);
      System.out.println(Arrays.toString(latenciesUs));
    }
  }

  /** A value holds its scheduled time, so that back-pressure counts as latency. The records of the lead have negative keys. */
  static void send(Map<String, Object> config, String topic, int partitions, int rate, int seconds) {
    var producers = IntStream.range(0, PRODUCERS)
        .mapToObj(index -> new KafkaProducer<>(config, new IntegerSerializer(), new ByteArraySerializer())).toList();
    producers.forEach(producer -> producer.partitionsFor(topic));
    long scheduledNs = System.nanoTime();
    for (int key = -rate * LEAD_SECONDS; key < rate * seconds; key++, scheduledNs += 1_000_000_000L / rate) {
      while (System.nanoTime() < scheduledNs) LockSupport.parkNanos(1_000_000);
      if (key == 0) System.out.println("measuring");
      var value = ByteBuffer.allocate(RECORD_BYTES).putLong(scheduledNs).array();
      var record = new ProducerRecord<>(topic, ThreadLocalRandom.current().nextInt(partitions), key, value);
      producers.get(Math.floorMod(key, PRODUCERS)).send(record);
    }
    producers.forEach(KafkaProducer::close);
  }
}
