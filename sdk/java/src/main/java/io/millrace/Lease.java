package io.millrace;

import java.time.Duration;
import java.util.concurrent.Future;

/**
 * The client's view of a lease on a lock or job, and of the thread that depends on it.
 *
 * <p>Time counts from when the last successful request was sent, so the lease is lost here before
 * the broker can expire it. The thread is interrupted at most once, and never after {@link
 * #detach}.
 */
final class Lease {
  private final long durationNanos;
  private long startNanos;
  private Future<?> expiryTimer;
  private Thread thread;
  private boolean hasInterrupted;
  private boolean isLost;
  private String cancelReason;
  private Runnable onCancel = () -> {};

  Lease(Duration duration, long sentNanos) {
    durationNanos = duration.toNanos();
    startNanos = sentNanos;
  }

  /** Returns an attempt timeout that leaves time to renew at another broker if one is frozen. */
  static Duration renewalTimeout(Duration duration) {
    return duration.dividedBy(6);
  }

  /** Returns a pause that allows several more renewal attempts before the lease is lost. */
  static Duration renewalRetryDelay(Duration duration) {
    return Deadline.min(duration.dividedBy(30), Duration.ofSeconds(1));
  }

  synchronized Deadline renewal() {
    return new Deadline(startNanos + durationNanos / 3);
  }

  synchronized Deadline expiry() {
    return new Deadline(startNanos + durationNanos * 3 / 4);
  }

  synchronized void renewed(long sentNanos) {
    startNanos = sentNanos;
  }

  /** Sets an action for the cancellation. It runs under this lease's lock, so it must not block. */
  synchronized void onCancel(Runnable action) {
    onCancel = action;
  }

  /** Makes a cancellation interrupt the current thread. */
  synchronized void attach() {
    thread = Thread.currentThread();
    watchExpiry();
  }

  synchronized boolean isAttachedHere() {
    return thread == Thread.currentThread();
  }

  /** Ends interrupts. On the attached thread, also clears an interrupt that this lease caused. */
  synchronized void detach() {
    if (hasInterrupted && isAttachedHere()) {
      Thread.interrupted();
    }
    thread = null;
    if (expiryTimer != null) {
      expiryTimer.cancel(false);
    }
  }

  /** Cancels the work. The lease can still be renewed while the work ends. */
  synchronized void cancel(String reason) {
    if (cancelReason != null) {
      return;
    }
    cancelReason = reason;
    onCancel.run();
    if (thread != null && !thread.isInterrupted()) {
      hasInterrupted = true;
      thread.interrupt();
    }
  }

  synchronized void lose(String reason) {
    isLost = true;
    cancel(reason);
  }

  synchronized boolean isLost() {
    checkClock();
    return isLost;
  }

  /** Returns why the work must stop, or null if it may continue. */
  synchronized String cancelReason() {
    checkClock();
    return cancelReason;
  }

  /** After a pause of the process, the work can resume before the timer fires. */
  private void checkClock() {
    if (expiry().hasPassed()) {
      lose("the lease was not renewed in time");
    }
  }

  private synchronized void watchExpiry() {
    if (thread != null && !isLost()) {
      expiryTimer = Threads.schedule(expiry(), this::watchExpiry);
    }
  }
}
