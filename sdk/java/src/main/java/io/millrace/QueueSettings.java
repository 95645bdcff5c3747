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

  /**
   * Never starts the handler of a job twice, even after a crash: sets one attempt and no stalls.
   */
  public QueueSettings atMostOnce() {
    return attempts(1).stalls(0);
  }

  /** Sets the delay before the first retry. It doubles with each retry. Default: 10 s. */
  public QueueSettings retryDelay(Duration delay) {
    return withNested("retry", "delay_ms", delay);
  }

  /** Sets the maximum delay between retries. Default: 1 hour. */
  public QueueSettings retryDelayMax(Duration delay) {
    return withNested("retry", "delay_max_ms", delay);
  }

  /** Sets the largest fraction by which a retry delay is shortened at random. Default: 0.5. */
  public QueueSettings retryJitter(double fraction) {
    return withNested("retry", "jitter", fraction);
  }

  /** Sets how often the lease on a job can expire without using an attempt. Default: 1. */
  public QueueSettings stalls(int count) {
    return withNested("retry", "stalls", count);
  }

  /** Sets how long each attempt may run, unless its job has a timeout. Default: no limit. */
  public QueueSettings timeout(Duration timeout) {
    return with("timeout_ms", timeout);
  }

  /** Sets the maximum number of running jobs across all workers. Default: no limit. */
  public QueueSettings concurrency(int jobCount) {
    return with("concurrency", jobCount);
  }

  /** Sets the maximum number of running jobs of each group. Default: no limit. */
  public QueueSettings groupConcurrency(int jobCount) {
    return with("group_concurrency", jobCount);
  }

  /**
   * Limits how many attempts start per window, across all workers. The algorithm is a sliding
   * window unless you select a fixed window, a token bucket or a leaky bucket. Default: no limit.
   */
  public QueueSettings rateLimit(LimitDefinition limit) {
    return with("rate_limit", limit.values);
  }

  /** Applies a limit like {@link #rateLimit} to each group. Default: no limit. */
  public QueueSettings groupRateLimit(LimitDefinition limit) {
    return with("group_rate_limit", limit.values);
  }

  /** Sets the topic that receives a record for each permanent failure. Default: none. */
  public QueueSettings deadLetter(String topic) {
    return with("dead_letter", topic);
  }

  /** Sets how long completed and cancelled jobs are kept. Default: 7 days. */
  public QueueSettings retention(Duration duration) {
    return with("retention_ms", duration);
  }

  /** Sets the maximum number of completed jobs to keep, and of cancelled jobs. Default: 10,000. */
  public QueueSettings retentionJobs(int count) {
    return with("retention_jobs", count);
  }

  /** Sets how long failed jobs are kept. Default: until they are retried or deleted. */
  public QueueSettings failedRetention(Duration duration) {
    return with("failed_retention_ms", duration);
  }

  /** Sets the maximum number of failed jobs to keep. Default: no limit. */
  public QueueSettings failedRetentionJobs(int count) {
    return with("failed_retention_jobs", count);
  }

  /**
   * Sets how long after enqueueing a deduplication ID stays in use, even if its job has finished.
   * Default: zero.
   */
  public QueueSettings deduplicationWindow(Duration window) {
    return with("deduplication_window_ms", window);
  }
}
