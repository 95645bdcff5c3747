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

  /** Enqueues a job in an existing queue for each run. */
  public ScheduleDefinition queue(String name) {
    return withNested("target", "queue", name);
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
  public ScheduleDefinition key(Object key) {
    return withNested("target", "key", Arguments.key(key));
  }

  /** Sets the payload of each run's job. */
  public ScheduleDefinition payload(Object payload) {
    return withNested("target", "payload", new Payload(payload));
  }

  /** Sets the value of each run's record, for a topic or a webhook. */
  public ScheduleDefinition value(String value) {
    return withNested("target", "value", value);
  }

  /** Sets the headers of each run's record, for a topic or a webhook. */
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

  /** Sets the name of each run's job. */
  public ScheduleDefinition name(String name) {
    return withNested("target", "name", name);
  }

  /** Sets the priority of each run's job, from -255 to 255. Default: 0. */
  public ScheduleDefinition priority(int priority) {
    return withNested("target", "priority", priority);
  }

  /** Sets how long each attempt may run. Default: the queue's timeout. */
  public ScheduleDefinition timeout(Duration timeout) {
    return withNested("target", "timeout_ms", timeout);
  }

  /** Sets the group of each run's job. */
  public ScheduleDefinition group(Object group) {
    return withNested("target", "group", Arguments.key(group));
  }

  /** Sets the maximum number of attempts, including the first. Default: the queue's setting. */
  public ScheduleDefinition attempts(int count) {
    return withRetry("attempts", count);
  }

  /**
   * Never starts the handler of a run twice, even after a crash: sets one attempt and no stalls.
   */
  public ScheduleDefinition atMostOnce() {
    return attempts(1).withRetry("stalls", 0);
  }

  /**
   * Sets the delay before the first retry. It doubles with each retry. Default: the queue's
   * setting.
   */
  public ScheduleDefinition retryDelay(Duration delay) {
    return withRetry("delay_ms", delay);
  }

  /** Sets the maximum delay between retries. Default: the queue's setting. */
  public ScheduleDefinition retryDelayMax(Duration delay) {
    return withRetry("delay_max_ms", delay);
  }

  private ScheduleDefinition withRetry(String field, Object value) {
    Map<?, ?> retry =
        values.get("target") instanceof Map<?, ?> target
                && target.get("retry") instanceof Map<?, ?> existing
            ? existing
            : Map.of();
    return withNested("target", "retry", copyWith(retry, field, value));
  }

  Map<String, Object> body(Codec codec) {
    return values.get("target") instanceof Map<?, ?> target
            && target.get("payload") instanceof Payload payload
        ? withNested("target", "payload", codec.writeValue("payload", payload.value())).values
        : values;
  }
}
