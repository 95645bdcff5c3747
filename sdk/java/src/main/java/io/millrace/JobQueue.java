package io.millrace;

import com.fasterxml.jackson.annotation.JsonProperty;
import java.time.Duration;

/** A job queue, with its settings and counts. A setting that has its default is null. */
public record JobQueue(
    String name,
    Counts counts,
    Status status,
    Retry retry,
    @JsonProperty("timeout_ms") Duration timeout,
    Integer concurrency,
    RateLimit rateLimit,
    Integer groupConcurrency,
    RateLimit groupRateLimit,
    String deadLetter,
    @JsonProperty("retention_ms") Duration retention,
    Long retentionJobs,
    @JsonProperty("failed_retention_ms") Duration failedRetention,
    Long failedRetentionJobs,
    @JsonProperty("deduplication_window_ms") Duration deduplicationWindow) {
  /** The number of jobs in each state. Finished jobs count while they are retained. */
  public record Counts(
      long waiting,
      long delayed,
      long blocked,
      long running,
      long completed,
      long failed,
      long cancelled) {}

  /**
   * Whether the jobs of a queue are being processed.
   *
   * @param workers the number of workers that wait for a job or hold a lease
   * @param oldestWaiting how long the oldest waiting job has been available, or null
   * @param unhandled the number of waiting jobs for which none of the workers has a handler
   * @param stalled whether jobs wait, but none has started for 1 minute without workers, or for 15
   *     minutes with busy workers, or jobs have had no handler for 1 minute
   * @param recentlyFailed the number of failed jobs that ended in the last hour
   */
  public record Status(
      boolean paused,
      int workers,
      @JsonProperty("oldest_waiting_ms") Duration oldestWaiting,
      long unhandled,
      boolean stalled,
      long recentlyFailed) {}

  /** A limit on how many attempts start per window, such as {@code 1m}. */
  public record RateLimit(long limit, String window, String algorithm, Integer burst) {}
}
