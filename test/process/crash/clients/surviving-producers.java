import java.time.Duration;
import java.util.*;
import java.util.concurrent.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.errors.TimeoutException;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * An idempotent and a transactional producer, which are replaced only after a fatal error. Runs until stdin closes.
 *
 * <p>Arguments: bootstrap, topic, partition count. See ../surviving-producers/producers.ts for the output.
 */
class SurvivingProducer extends Thread {
  static final int PAUSE_MS = 300;
  final Properties config = new Properties();
  final boolean isTransactional;
  final String topic;
  final int partitions;
  KafkaProducer<String, String> producer;
  int sequence = -1;

  public static void main(String[] args) throws Exception {
    new SurvivingProducer(args, false).start();
    new SurvivingProducer(args, true).start();
    System.in.read();
    System.exit(0);
  }

  SurvivingProducer(String[] args, boolean isTransactional) {
    super(isTransactional ? "javatx" : "java");
    this.isTransactional = isTransactional;
    topic = args[1];
    partitions = Integer.parseInt(args[2]) - (isTransactional ? 1 : 0);
    config.put("bootstrap.servers", args[0]);
    config.put("enable.idempotence", "true");
    config.put("transaction.timeout.ms", "20000");
    if (isTransactional) config.put("transactional.id", getName());
  }

  @Override
  public void run() {
    for (; ; pause()) {
      producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
      try {
        if (isTransactional) retry(producer::initTransactions);
        while (true) {
          sequence++;
          if (isTransactional) writeTransaction();
          else write();
        }
      } catch (KafkaException | IllegalStateException error) {
        emit("fatal", causeOf(error));
        producer.close(Duration.ZERO);
      }
    }
  }

  /** Sends a record to each partition. The result receives the offsets when the records are stored. */
  Map<Integer, Long> write() {
    var offsets = new ConcurrentHashMap<Integer, Long>();
    for (int partition = 0; partition < partitions; partition++) {
      var id = partition + " " + sequence;
      var value = getName() + ":" + partition + ":" + sequence + ":" + "x".repeat(sequence * 37 % 900);
      emit("sent", id);
      producer.send(new ProducerRecord<>(topic, partition, null, value), (stored, error) -> {
        if (error != null) emit("error", causeOf(error));
        else if (isTransactional) offsets.put(stored.partition(), stored.offset());
        else emit("acked", id + " " + stored.offset());
      });
    }
    pause();
    return offsets;
  }

  void writeTransaction() {
    var isAborted = sequence % 3 == 2;
    for (int partition = 0; isAborted && partition < partitions; partition++)
      emit("aborted", partition + " " + sequence);
    producer.beginTransaction();
    try {
      var offsets = write();
      producer.flush();
      retry(isAborted ? producer::abortTransaction : producer::commitTransaction);
      for (int partition = 0; !isAborted && partition < partitions; partition++)
        emit("acked", partition + " " + sequence + " " + offsets.getOrDefault(partition, -1L));
    } catch (KafkaException error) {
      emit("error", causeOf(error));
      // Throws if the error was fatal.
      retry(producer::abortTransaction);
    }
  }

  void emit(String kind, String fields) {
    System.out.println(kind + " " + getName() + " " + System.currentTimeMillis() + " " + fields);
  }

  static void retry(Runnable call) {
    while (true) {
      try {
        call.run();
        return;
      } catch (TimeoutException error) {
        pause();
      }
    }
  }

  static String causeOf(Throwable error) {
    if (error.getCause() != null) return causeOf(error.getCause());
    return error.getClass() == KafkaException.class ? error.getMessage() : error.getClass().getSimpleName();
  }

  static void pause() {
    try {
      Thread.sleep(PAUSE_MS);
    } catch (InterruptedException error) {
      throw new AssertionError(error);
    }
  }
}
