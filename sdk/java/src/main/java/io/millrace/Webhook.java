package io.millrace;

import com.fasterxml.jackson.annotation.JsonProperty;
import java.time.Duration;
import java.time.Instant;
import java.util.List;

/**
 * A stored webhook. A setting that has its default is null.
 *
 * @param secret the signing secret. Only the call that generated it returns it; otherwise null.
 */
public record Webhook(
    String id,
    String url,
    List<String> topics,
    String tenant,
    String statusTopic,
    List<String> eventTypes,
    Ordering ordering,
    String deadLetter,
    String secret,
    State state) {
  /** Which records wait for the delivery of the previous record. */
  public enum Ordering {
    NONE,
    KEY,
    PARTITION
  }

  /** Whether a webhook delivers records. The broker disables one whose receiver keeps failing. */
  public enum Status {
    ACTIVE,
    PAUSED,
    DISABLED
  }

  /**
   * The progress of a webhook. The totals restart after a failover.
   *
   * @param reason why delivery has stopped, or null
   * @param lag the number of unread records. Null except in the result of {@link Webhooks#get}.
   * @param missed the records that were lost, or null if there are none. It survives a failover.
   */
  public record State(
      Status status,
      String reason,
      Long lag,
      long waiting,
      long delivered,
      long failed,
      long dead,
      Missed missed) {}

  /**
   * The records that a webhook has neither delivered nor dead-lettered.
   *
   * @param count the records that got no dead letter, from {@code firstAt} to {@code lastAt}
   * @param unread the records that were deleted before the webhook read them
   */
  public record Missed(long count, Instant firstAt, Instant lastAt, long unread) {}

  /**
   * The outcome of a test request.
   *
   * @param state {@code delivered}, {@code failed}, {@code throttled} or {@code gone}
   * @param status the receiver's HTTP status, or null if {@code error} is set
   */
  public record TestResult(
      String message,
      String state,
      Integer status,
      String response,
      String error,
      @JsonProperty("duration_ms") Duration duration) {}

  /**
   * A delivery attempt or another event in a webhook's history. Fields that do not apply are null.
   *
   * @param type {@code attempt}, {@code missed}, {@code breaker} or {@code disabled}
   * @param message the ID that was sent in the {@code webhook-id} header
   * @param state the outcome, such as {@code delivered}, {@code failed} or {@code dead}
   */
  public record Attempt(
      String type,
      String webhook,
      String tenant,
      String eventType,
      Instant at,
      String message,
      String topic,
      Integer partition,
      Long offset,
      Integer attempt,
      String state,
      Integer status,
      String response,
      String error) {}

  /** Describes the webhook without its secret. */
  @Override
  public String toString() {
    return "Webhook[id=%s, url=%s, topics=%s, state=%s]".formatted(id, url, topics, state);
  }
}
