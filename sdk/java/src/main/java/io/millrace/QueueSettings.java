package io.millrace;

import java.time.Duration;
import java.util.Map;

/** The settings of a job queue. Immutable: each setter returns a copy. */
public final class QueueSettings extends Fields<QueueSettings> {
  private QueueSettings(Map<String, Object> values) {
    super(values, QueueSettings::new);
  }

  /** Returns the broker's default settings. */
  public static QueueSettings defaults() {
    return new QueueSettings(Map.of());
  }

  /** Sets the maximum number of attempts, including the first. Default: 3. */
  public QueueSettings attempts(int count) {
    return withNested("retry", "attempts", count);
  }

  /** Sets the delay before the first retry. It doubles with each retry. Default: 10 s. */
  public QueueSettings retryDelay(Duration delay) {
    return withNested("retry", "delay_ms", delay);
  }

  /** Sets the maximum delay between retries. Default: 1 hour. */
  public QueueSettings retryDelayMax(Duration delay) {
    return withNested("retry", "delay_max_ms", delay);
  }

  /** Sets the topic that receives a record for each permanent failure. Default: none. */
  public QueueSettings deadLetter(String topic) {
    return with("dead_letter", topic);
  }

  /** Sets how long finished jobs and their results are kept. */
  public QueueSettings retention(Duration duration) {
    return with("retention_ms", duration);
  }

  /** Sets the maximum number of finished jobs that are kept. */
  public QueueSettings retentionJobs(int count) {
    return with("retention_jobs", count);
  }

  /** Sets how long after enqueueing a deduplication ID stays in use. Default: 5 minutes. */
  public QueueSettings deduplicationWindow(Duration window) {
    return with("deduplication_window_ms", window);
  }
}
