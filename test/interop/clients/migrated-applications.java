import java.time.Duration;
import java.util.*;
import java.util.concurrent.CountDownLatch;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.common.serialization.*;
import org.apache.kafka.streams.*;
import org.apache.kafka.streams.kstream.*;

/**
 * Applications that process the numbers in a topic until their stdin is closed, and then stop cleanly.
 *
 * <p>Arguments: BOOTSTRAP ID INPUT, and then "consume LIMIT" or "count PROTOCOL STATE_DIRECTORY".
 */
class MigratedApplications {
  static final CountDownLatch stopped = new CountDownLatch(1);

  public static void main(String[] args) throws Exception {
    var stdin = new Thread(() -> {
      new Scanner(System.in).hasNext();
      stopped.countDown();
    });
    stdin.setDaemon(true);
    stdin.start();
    var config = new Properties();
    config.put("bootstrap.servers", args[0]);
    if (args[3].equals("consume")) consume(config, args[1], args[2], Integer.parseInt(args[4]));
    else count(config, args[1], args[2], args[4], args[5]);
  }

  /** Prints about `limit` numbers, and then stays in its group without reading. */
  static void consume(Properties config, String id, String input, int limit) {
    config.put("group.id", id);
    config.put("auto.offset.reset", "earliest");
    config.put("isolation.level", "read_committed");
    config.put("max.poll.records", "10");
    try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
      consumer.subscribe(List.of(input));
      while (stopped.getCount() > 0) {
        if (limit <= 0) consumer.pause(consumer.assignment());
        for (var record : consumer.poll(Duration.ofMillis(100))) {
          System.out.println(record.value());
          limit--;
        }
      }
    }
  }

  /** Counts the numbers by their last digit, and writes "NUMBER COUNT" to ID-output for each. */
  static void count(Properties config, String id, String input, String protocol, String state)
      throws InterruptedException {
    config.put("application.id", id);
    config.put("processing.guarantee", "exactly_once_v2");
    config.put("group.protocol", protocol);
    config.put("state.dir", state);
    config.put("statestore.cache.max.bytes", "0");
    config.put("repartition.purge.interval.ms", "100");
    config.put("default.key.serde", Serdes.StringSerde.class);
    config.put("default.value.serde", Serdes.StringSerde.class);
    if (protocol.equals("classic")) config.put("session.timeout.ms", "10000");
    var builder = new StreamsBuilder();
    builder.<String, String>stream(input)
        .groupBy((key, number) -> number.substring(number.length() - 1))
        .aggregate(() -> "- 0", (digit, number, last) -> number + " " + (Long.parseLong(last.split(" ")[1]) + 1),
            Materialized.as("counts"))
        .toStream()
        .to(id + "-output");
    try (var streams = new KafkaStreams(builder.build(), config)) {
      streams.start();
      stopped.await();
    }
  }
}
