import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import java.util.concurrent.atomic.AtomicLong;
import org.apache.kafka.clients.admin.*;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;

/**
 * Drains a topic with a new share group for each input line "GROUP BOOTSTRAP PID TOPIC CONSUMERS RECORDS".
 * Prints the group and its results as JSON. One JVM serves all runs, so that it stays warm.
 */
class ShareConsumers {
  /** The number of confirmed acknowledgements, the time and the CPU times at one instant. */
  record Sample(long records, long nanos, long brokerNanos, long clientNanos) {}

  public static void main(String[] args) throws Exception {
    Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
      error.printStackTrace();
      Runtime.getRuntime().halt(1);
    });
    System.out.println("ready");
    var input = new BufferedReader(new InputStreamReader(System.in));
    for (String line; (line = input.readLine()) != null; ) new ShareConsumers(line.split(" ")).run();
  }

  final String group, bootstrap, topic;
  final ProcessHandle broker;
  final int consumerCount;
  final long recordCount;
  final AtomicLong acknowledged = new AtomicLong(), failed = new AtomicLong();
  final CountDownLatch assigned = new CountDownLatch(1);
  volatile boolean isDone;

  ShareConsumers(String[] words) {
    group = words[0];
    bootstrap = words[1];
    broker = ProcessHandle.of(Long.parseLong(words[2])).orElseThrow();
    topic = words[3];
    consumerCount = Integer.parseInt(words[4]);
    recordCount = Long.parseLong(words[5]);
  }

  void run() throws Exception {
    var threads = new ArrayList<Thread>();
    try (var admin = Admin.create(Map.<String, Object>of("bootstrap.servers", bootstrap))) {
      var reset = new AlterConfigOp(new ConfigEntry("share.auto.offset.reset", "earliest"), AlterConfigOp.OpType.SET);
      admin.incrementalAlterConfigs(Map.of(new ConfigResource(ConfigResource.Type.GROUP, group), List.of(reset))).all().get();
      for (int index = 0; index < consumerCount; index++) threads.add(new Thread(this::consume));
      threads.forEach(Thread::start);
      while (acknowledged.get() == 0 || !isStable(admin)) Thread.sleep(100);
    }
    var start = sampleAt(0);
    assigned.countDown();
    // Near the end, fetches of drained partitions wait for more records and delay the acknowledgements.
    var end = sampleAt(recordCount * 8 / 10);
    sampleAt(recordCount - failed.get());
    isDone = true;
    for (var thread : threads) thread.join();
    double records = end.records - start.records;
    System.out.printf(Locale.ROOT, "%s {\"rate\":%f,\"brokerCpu\":%f,\"clientCpu\":%f,\"failed\":%d}%n", group,
        records * 1e9 / (end.nanos - start.nanos), (end.brokerNanos - start.brokerNanos) / 1e3 / records,
        (end.clientNanos - start.clientNanos) / 1e3 / records, failed.get());
  }

  boolean isStable(Admin admin) throws Exception {
    var description = admin.describeShareGroups(List.of(group)).all().get().get(group);
    return description.members().size() == consumerCount
        && description.members().stream().allMatch(member -> member.memberEpoch() == description.groupEpoch());
  }

  Sample sampleAt(long count) throws InterruptedException {
    while (acknowledged.get() < count) Thread.sleep(5);
    return new Sample(acknowledged.get(), System.nanoTime(), cpuNanos(broker), cpuNanos(ProcessHandle.current()));
  }

  static long cpuNanos(ProcessHandle process) {
    return process.info().totalCpuDuration().orElseThrow().toNanos();
  }

  void consume() {
    var configs = Map.<String, Object>of("bootstrap.servers", bootstrap, "group.id", group);
    try (var consumer = new KafkaShareConsumer<>(configs, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
      consumer.setAcknowledgementCommitCallback((offsets, error) -> {
        for (var ofPartition : offsets.values()) (error == null ? acknowledged : failed).addAndGet(ofPartition.size());
      });
      consumer.subscribe(List.of(topic));
      // Polls slowly until all consumers are ready. Without polls, prefetched records would stay locked.
      while (!assigned.await(1, TimeUnit.SECONDS)) consumer.poll(Duration.ofMillis(100));
      while (!isDone) consumer.poll(Duration.ofMillis(100));
    } catch (InterruptedException error) {
      throw new IllegalStateException(error);
    }
  }
}
