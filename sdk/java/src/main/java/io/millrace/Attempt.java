package io.millrace;

import io.millrace.WorkerApi.LeasedJob;
import io.millrace.WorkerApi.Report;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.concurrent.CompletionStage;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicReference;

/** One run of a handler on a leased job. It decides what the worker reports to the broker. */
final class Attempt {
  // The reasons to cancel the lease. With any other reason, the lease was lost.
  static final String CANCELLED = "the job was cancelled";
  static final String STOPPED = "the worker stopped";
  private static final String TIMED_OUT = "the attempt timed out";

  private static final Duration PROGRESS_INTERVAL = Duration.ofSeconds(1);

  /** A job handler, together with the conversion of its payload. */
  interface Handler {
    Object handle(Attempt attempt, JobHook hook) throws Exception;
  }

  final LeasedJob job;
  final Lease lease;
  final AtomicReference<Progress> progress = new AtomicReference<>(Progress.NONE);
  private volatile TraceSpan span = TraceSpan.NONE;
  private volatile Failure timeout;
  private volatile boolean hasHandlerStarted;

  // The worker's monitor guards these three fields.
  Report outcome;
  boolean isHung;

  /** False if the report must not refill the slot, because a hung handler occupies it. */
  boolean ownsSlot = true;

  // Only the thread that renews leases uses these two fields.
  private Progress sentProgress = Progress.NONE;
  Deadline progressDue = Deadline.after(Duration.ZERO);

  Attempt(LeasedJob job, Lease lease) {
    this.job = job;
    this.lease = lease;
  }

  /** Runs the handler on the current thread, and returns the outcome. */
  Report run(Handler handler, JobHook hook, String queue, Codec codec) {
    try {
      span = TraceSpan.process(queue, job);
      Object result = call(handler, hook);
      // Jackson would serialize a future, and the job would complete before its work is done.
      if (result instanceof Future || result instanceof CompletionStage) {
        throw new NonRetryableException(
            "the job handler returned a future: wait for it, and return its value");
      }
      // A cancelled handler may have returned early, so its result does not count.
      if (lease.cancelReason() == null) {
        return end(completion(result, codec), null);
      }
    } catch (Throwable thrown) {
      if (lease.cancelReason() == null) {
        if (thrown instanceof SnoozeException snooze) {
          return end(Report.release(job, snooze.delay()), null);
        }
        Failure failure = Failure.of(thrown);
        logFailure(job.lastAttempt() || !failure.isRetryable(), thrown);
        return fail(failure);
      }
    }
    return endEarly();
  }

  /** Returns the outcome after the lease was cancelled, whether or not the handler has returned. */
  Report endEarly() {
    String reason = lease.cancelReason();
    if (!hasHandlerStarted && reason.equals(STOPPED)) {
      return end(Report.release(job, Duration.ZERO), null);
    }
    if (job.atMostOnce() && !reason.equals(CANCELLED) && !reason.equals(TIMED_OUT)) {
      logFailure(true, new LeaseLostException("the at-most-once job was interrupted: " + reason));
    }
    return switch (reason) {
      case STOPPED -> end(Report.interrupt(job), null);
      case TIMED_OUT -> fail(timeout);
      case CANCELLED -> fail(Failure.of("JobCancelled", CANCELLED));
      default -> end(Report.abandon(job, progress.get()), "LeaseLost");
    };
  }

  /** Returns the progress if it has changed and is due to be sent, and otherwise none. */
  Progress unsentProgress() {
    Progress latest = progress.get();
    return progressDue.hasPassed() && !latest.equals(sentProgress) ? latest : Progress.NONE;
  }

  void confirmProgress(Progress sent) {
    if (sent != Progress.NONE) {
      sentProgress = sent;
      progressDue = Deadline.after(PROGRESS_INTERVAL);
    }
  }

  private Object call(Handler handler, JobHook hook) throws Exception {
    Thread thread = Thread.currentThread();
    Future<?> timer =
        job.timeout() == null
            ? null
            : Threads.schedule(Deadline.after(job.timeout()), () -> timeOut(thread));
    Runnable leaveSpan = span.makeCurrent();
    lease.attach();
    try {
      // Set before the check, so that another thread cannot release the job as it starts.
      hasHandlerStarted = true;
      if (lease.cancelReason() == null) {
        return handler.handle(this, hook);
      }
      hasHandlerStarted = false;
      return null;
    } finally {
      lease.detach();
      leaveSpan.run();
      if (timer != null) {
        timer.cancel(false);
      }
    }
  }

  /** The work is done, so a result that cannot be sent does not fail the attempt. */
  private Report completion(Object result, Codec codec) {
    try {
      return Report.complete(job, codec.writeValue("result", result), progress.get());
    } catch (Throwable thrown) {
      var reason = Failure.of(thrown);
      Millrace.LOG.log(
          Level.WARNING, "job {0} completed without its result: {1}", job.id(), reason.summary());
      return Report.completeWithoutResult(job, reason, progress.get());
    }
  }

  /** Captures the stack before the interrupt, so that it shows where the handler was stuck. */
  private void timeOut(Thread thread) {
    String message = "the attempt exceeded its timeout of " + job.timeout().toMillis() + " ms";
    StackTraceElement[] frames = thread.getStackTrace();
    timeout = Failure.of("JobTimeout", message, frames);
    lease.cancel(TIMED_OUT);
    var stuck = new LeaseLostException(message);
    stuck.setStackTrace(frames);
    logFailure(job.lastAttempt(), stuck);
  }

  /** Logs only a job's final failure as an error, because error trackers report that level. */
  private void logFailure(boolean isFinal, Throwable thrown) {
    Level level = isFinal ? Level.ERROR : Level.WARNING;
    String outcome = isFinal ? " failed permanently" : " failed";
    String message = "attempt " + job.attempt() + " of job " + job.id() + outcome;
    try {
      Millrace.LOG.log(level, message, thrown);
    } catch (Throwable unprintable) {
      Millrace.LOG.log(level, message);
    }
  }

  private Report fail(Failure failure) {
    return end(Report.fail(job, failure, progress.get()), failure.type());
  }

  private Report end(Report report, String errorType) {
    span.end(errorType);
    return report;
  }
}
