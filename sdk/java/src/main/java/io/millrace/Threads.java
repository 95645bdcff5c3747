package io.millrace;

import java.time.Duration;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Future;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.SynchronousQueue;
import java.util.concurrent.ThreadFactory;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicInteger;

/** Shared daemon threads that end when idle, and waits that throw unchecked exceptions. */
final class Threads {
  static final ExecutorService BACKGROUND =
      new ThreadPoolExecutor(
          0,
          Integer.MAX_VALUE,
          1,
          TimeUnit.SECONDS,
          new SynchronousQueue<>(),
          daemons("background"));
  private static final ScheduledThreadPoolExecutor TIMER =
      new ScheduledThreadPoolExecutor(1, daemons("timer"));

  static {
    TIMER.setRemoveOnCancelPolicy(true);
    TIMER.setKeepAliveTime(1, TimeUnit.SECONDS);
    TIMER.allowCoreThreadTimeOut(true);
  }

  private Threads() {}

  static ThreadFactory daemons(String role) {
    var count = new AtomicInteger();
    return task -> create(role + "-" + count.incrementAndGet(), true, task);
  }

  static Thread create(String role, boolean isDaemon, Runnable task) {
    var thread = new Thread(task, "millrace-" + role);
    thread.setDaemon(isDaemon);
    return thread;
  }

  /** Runs a task at a deadline. The task may block. */
  static Future<?> schedule(Deadline deadline, Runnable task) {
    return TIMER.schedule(
        () -> BACKGROUND.execute(task), deadline.remaining().toNanos(), TimeUnit.NANOSECONDS);
  }

  static void sleep(Duration duration) {
    try {
      TimeUnit.NANOSECONDS.sleep(duration.toNanos());
    } catch (InterruptedException interrupt) {
      throw interrupted(interrupt);
    }
  }

  /** Waits for a task, and returns its result or throws its failure. */
  static <T> T await(Future<T> task) {
    try {
      return task.get();
    } catch (InterruptedException interrupt) {
      throw interrupted(interrupt);
    } catch (ExecutionException failure) {
      throw unchecked(failure.getCause());
    }
  }

  static RuntimeException unchecked(Throwable failure) {
    return failure instanceof RuntimeException runtime ? runtime : new CompletionException(failure);
  }

  /** Restores the interrupt status, and returns the exception to throw. */
  static MillraceException interrupted(InterruptedException cause) {
    Thread.currentThread().interrupt();
    return new CallInterruptedException("the call was interrupted").causedBy(cause);
  }
}
