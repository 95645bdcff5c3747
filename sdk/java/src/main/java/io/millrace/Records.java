package io.millrace;

import java.util.List;

/** Writes records to topics. To consume them, or for high throughput, use a Kafka client. */
public final class Records {
  /**
   * Where a record is stored.
   *
   * @param timestamp the time of the write, in milliseconds since 1970
   */
  public record Receipt(int partition, long offset, long timestamp) {}

  private record Receipts(List<Receipt> records) {}

  private final Transport transport;

  Records(Transport transport) {
    this.transport = transport;
  }

  /**
   * Stores a record durably. A retried call adds the record once.
   *
   * @param record a value, or a {@link NewRecord} with a value, a key and headers
   */
  public Receipt publish(String topic, Object record) {
    return publish(topic, record, null);
  }

  /**
   * Stores a record once, even if you repeat the call with the same topic and key within 24 hours.
   */
  public Receipt publish(String topic, Object record, Object idempotencyKey) {
    return write(
        topic,
        record instanceof NewRecord withOptions ? withOptions : NewRecord.of(record),
        Arguments.keyHeader("record", topic, idempotencyKey));
  }

  Receipt write(String topic, NewRecord record, String keyHeader) {
    Object value = record.values.get("value");
    boolean isRaw = value == null || value instanceof String || value instanceof byte[];
    Object content = isRaw ? NewRecord.contentOf(value) : transport.codec.writeRecordValue(value);
    Call call = transport.call("POST", "/v1/topics/%s/records", topic).withKey(keyHeader);
    return call.body(record.with("value", content).values).read(Receipts.class).records().get(0);
  }
}
