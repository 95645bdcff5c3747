package io.millrace;

import java.time.Instant;
import java.util.Map;

/**
 * The conditions that select the jobs of a list or a bulk action, all of which must hold. A null
 * condition is an error. Immutable: each setter returns a copy.
 */
public final class JobFilter extends Fields<JobFilter> {
  private JobFilter(Map<String, Object> values) {
    super(values, JobFilter::new);
  }

  /** Returns a filter that selects all jobs. */
  public static JobFilter all() {
    return new JobFilter(Map.of());
  }

  /** Selects the jobs in one state. */
  public JobFilter state(JobState state) {
    return with("state", state);
  }

  /** Selects the jobs with this name. The empty name selects jobs without one. */
  public JobFilter name(String name) {
    return with("name", name);
  }

  /** Selects the latest job with this deduplication ID, and the job that it waits behind. */
  public JobFilter deduplicationId(Object id) {
    Arguments.require(id != null, "the deduplication ID must not be null");
    return with("deduplication_id", Arguments.key(id));
  }

  /** Selects the job with this ID. */
  public JobFilter id(String id) {
    return with("id", id);
  }

  /**
   * Selects jobs whose payload, deduplication ID, group, trace ID, last error or result has this
   * text, in any case.
   */
  public JobFilter search(String text) {
    return with("search", text);
  }

  /** Selects jobs whose last error has this class, such as {@code java.io.IOException}. */
  public JobFilter errorType(String type) {
    return with("error_type", type);
  }

  /** Selects jobs whose last error has this fingerprint, from {@code millrace job errors}. */
  public JobFilter errorFingerprint(String fingerprint) {
    return with("error_fingerprint", fingerprint);
  }

  /** Selects jobs that were enqueued at or after this time. */
  public JobFilter since(Instant time) {
    return with("since", time);
  }

  /** Selects jobs that were enqueued before this time. */
  public JobFilter until(Instant time) {
    return with("until", time);
  }

  /** Limits a bulk action to the jobs that a dry run has counted. See {@link BulkResult}. */
  public JobFilter selection(String selection) {
    return with("selection", selection);
  }

  /** Makes a bulk action only count its jobs. */
  public JobFilter dryRun() {
    return with("dry_run", true);
  }
}
