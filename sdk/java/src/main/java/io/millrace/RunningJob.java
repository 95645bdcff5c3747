package io.millrace;

import io.millrace.WorkerApi.LeasedJob;
import java.time.Instant;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;

/**
 * A job or schedule run that is leased to a handler.
 *
 * @param <P> the type of the payload
 */
public final class RunningJob<P> {
  private final LeasedJob job;
  private final P payload;
  private final Lease lease;

  RunningJob(LeasedJob job, P payload, Lease lease) {
    this.job = job;
    this.payload = payload;
    this.lease = lease;
  }

  /** Returns the ID of the job, which is the same for every attempt. */
  public String id() {
    return job.id();
  }

  /** Returns the payload. For a schedule run, it is the schedule's value: a string or null. */
  public P payload() {
    return payload;
  }

  /** Returns the number of this attempt, starting at 1. */
  public int attempt() {
    return job.attempt();
  }

  /** Returns the fencing token, which is larger than that of every earlier attempt. */
  public long token() {
    return job.token();
  }

  /** Returns the name of the schedule, if this is a schedule run. */
  public Optional<String> scheduleId() {
    return Optional.ofNullable(job.scheduleId());
  }

  /** Returns the planned time, if this is a schedule run. */
  public Optional<Instant> scheduledFor() {
    return Optional.ofNullable(job.scheduledFor());
  }

  /** Returns the headers of a schedule run, or an empty map. */
  public Map<String, String> headers() {
    return Objects.requireNonNullElse(job.headers(), Map.of());
  }

  /**
   * Checks that the work may continue. Call it in code that does not respond to interrupts.
   *
   * @throws LeaseLostException if the lease was lost, the job was cancelled or the worker stopped
   */
  public void ensureHeld() {
    String reason = lease.cancelReason();
    if (reason != null) {
      throw new LeaseLostException("job " + id() + " must stop: " + reason);
    }
  }
}
