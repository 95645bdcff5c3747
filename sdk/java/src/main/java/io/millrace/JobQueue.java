package io.millrace;

import com.fasterxml.jackson.annotation.JsonProperty;
import java.time.Duration;

/** A job queue, with its settings and counts. A setting that has its default is null. */
public record JobQueue(
    String name,
    Counts counts,
    Retry retry,
    String deadLetter,
    @JsonProperty("retention_ms") Duration retention,
    Long retentionJobs,
    @JsonProperty("deduplication_window_ms") Duration deduplicationWindow) {
  /** The number of jobs in each state. Finished jobs count while they are retained. */
  public record Counts(
      long waiting, long delayed, long running, long completed, long failed, long cancelled) {}
}
