package io.millrace;

import io.millrace.WorkerApi.LeasedJob;
import java.time.Duration;
import java.time.Instant;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.function.Supplier;

/**
 * A job that is leased to a handler. In a unit test, use a {@link TestJob}.
 *
 * @param <P> the type of the payload
 */
public sealed class RunningJob<P> permits TestJob {
  private final Attempt attempt;
  private final LeasedJob job;
  private final P payload;
  private final Supplier<List<Json>> dependencyResults;

  RunningJob(Attempt attempt, P payload, Supplier<List<Json>> dependencyResults) {
    this.attempt = attempt;
    job = attempt.job;
    this.payload = payload;
    this.dependencyResults = dependencyResults;
  }

  /** Returns the ID of the job, which is the same for every attempt. */
  public String id() {
    return job.id();
  }

  /** Returns the name of the job, or the empty string if it has none. */
  public String name() {
    return Objects.requireNonNullElse(job.name(), "");
  }

  /** Returns the payload of the job. */
  public P payload() {
    return payload;
  }

  /** Returns the number of this attempt, starting at 1. */
  public int attempt() {
    return job.attempt();
  }

  /** Returns the maximum number of attempts, by the job's own or its queue's retry policy. */
  public int maxAttempts() {
    return job.maxAttempts();
  }

  /** Returns when the job was enqueued. */
  public Instant enqueuedAt() {
    return job.enqueuedAt();
  }

  /** Returns whether the job fails permanently if this attempt fails. */
  public boolean isLastAttempt() {
    return job.lastAttempt();
  }

  /** Returns the fencing token, which is larger than that of every earlier attempt. */
  public long token() {
    return job.token();
  }

  /** Returns the group, if the job has one. */
  public Optional<String> group() {
    return Optional.ofNullable(job.group());
  }

  /** Returns how long this attempt may run, if the job or its queue has a timeout. */
  public Optional<Duration> timeout() {
    return Optional.ofNullable(job.timeout());
  }

  /** Returns the IDs of the jobs that had to complete before this job. */
  public List<String> dependsOn() {
    return Objects.requireNonNullElse(job.dependsOn(), List.of());
  }

  /**
   * Requests the results of the dependencies from the broker, in the order of {@link #dependsOn}.
   *
   * @throws ResultDroppedException if one of the results could not be stored
   */
  public List<Json> dependencyResults() {
    return dependencyResults.get();
  }

  /**
   * Reports progress in percent, without blocking. A value outside 0 to 100 is clamped, and NaN is
   * ignored.
   */
  public void progress(double percent) {
    attempt.progress.updateAndGet(progress -> progress.withPercent(percent));
  }

  /**
   * Adds a line to the log of this attempt, without blocking. The last 4,000 characters are kept.
   */
  public void log(String line) {
    attempt.progress.updateAndGet(progress -> progress.withLine(line));
  }

  /** Returns the name of the schedule, if a schedule enqueued this job. */
  public Optional<String> scheduleId() {
    return Optional.ofNullable(job.scheduleId());
  }

  /** Returns the planned time, if a schedule enqueued this job. */
  public Optional<Instant> scheduledFor() {
    return Optional.ofNullable(job.scheduledFor());
  }

  /** Returns the ID of the run, if a schedule enqueued this job. */
  public Optional<String> runId() {
    return Optional.ofNullable(job.runId());
  }

  /**
   * Checks that the work may continue. Call it in code that does not respond to interrupts.
   *
   * @throws LeaseLostException if the lease was lost, the job was cancelled or timed out, or the
   *     worker stopped
   */
  public void ensureHeld() {
    String reason = attempt.lease.cancelReason();
    if (reason != null) {
      throw new LeaseLostException("job " + id() + " must stop: " + reason);
    }
  }
}
