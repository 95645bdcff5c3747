package io.millrace;

import com.fasterxml.jackson.annotation.JsonValue;
import java.time.Duration;
import java.time.ZoneId;
import java.util.Map;

/**
 * The settings of a schedule, which needs exactly one target: a queue, a topic or a webhook.
 * Immutable: each setter returns a copy.
 */
public final class ScheduleDefinition extends Fields<ScheduleDefinition> {
  /** A payload that the client's mapper has yet to serialize. */
  private record Payload(@JsonValue Object value) {}

  private ScheduleDefinition(Map<String, Object> values) {
    super(values, ScheduleDefinition::new);
  }

  /** Runs on a cron pattern, or on a shorthand such as {@code @daily} or {@code @every 90m}. */
  public static ScheduleDefinition of(String pattern) {
    return new ScheduleDefinition(Map.of()).with("pattern", pattern);
  }

  /** Leases each run to a worker of an existing queue. */
  public ScheduleDefinition queue(String name) {
    return withNested("target", "worker", name);
  }

  /** Writes a record to an existing topic for each run. */
  public ScheduleDefinition topic(String name) {
    return withNested("target", "topic", name);
  }

  /** Sends each run to an existing webhook. */
  public ScheduleDefinition webhook(String id) {
    return withNested("target", "webhook", id);
  }

  /** Sets the key of each run's record. */
  public ScheduleDefinition key(String key) {
    return withNested("target", "key", key);
  }

  /** Sets the payload that a worker receives with each run, like the payload of a job. */
  public ScheduleDefinition payload(Object payload) {
    return withNested("target", "payload", new Payload(payload));
  }

  /** Sets the value of each run's record, for a topic or a webhook. */
  public ScheduleDefinition value(String value) {
    return withNested("target", "value", value);
  }

  /** Sets the headers of each run. */
  public ScheduleDefinition headers(Map<String, String> headers) {
    return withNested("target", "headers", Map.copyOf(headers));
  }

  /** Sets the IANA time zone of the pattern. Default: UTC. */
  public ScheduleDefinition zone(ZoneId zone) {
    return with("zone", zone.getId().equals("Z") ? "UTC" : zone);
  }

  /** Delays each run by a random duration below this one. Default: zero. */
  public ScheduleDefinition jitter(Duration jitter) {
    return with("jitter_ms", jitter);
  }

  /** Sets what happens if a run is due while the previous run is unfinished. Default: skip. */
  public ScheduleDefinition overlap(Schedule.Overlap policy) {
    return with("overlap", policy);
  }

  /** Sets the maximum number of attempts, including the first. Default: 3. */
  public ScheduleDefinition attempts(int count) {
    return withNested("retry", "attempts", count);
  }

  /** Sets the delay before the first retry. It doubles with each retry. Default: 10 s. */
  public ScheduleDefinition retryDelay(Duration delay) {
    return withNested("retry", "delay_ms", delay);
  }

  /** Sets the maximum delay between retries. Default: 1 hour. */
  public ScheduleDefinition retryDelayMax(Duration delay) {
    return withNested("retry", "delay_max_ms", delay);
  }

  /** Sets the topic that receives a record for each permanent failure. Default: none. */
  public ScheduleDefinition deadLetter(String topic) {
    return with("dead_letter", topic);
  }

  Map<String, Object> body(Codec codec) {
    return values.get("target") instanceof Map<?, ?> target
            && target.get("payload") instanceof Payload payload
        ? withNested("target", "payload", codec.writeValue("payload", payload.value())).values
        : values;
  }
}
