package io.millrace;

import java.lang.System.Logger.Level;
import java.util.concurrent.CompletableFuture;

/** A worker or an election. It survives outages, and keeps the JVM alive until it has stopped. */
public abstract sealed class BackgroundTask implements AutoCloseable permits Worker, Election {
  private final Transport transport;
  private final CompletableFuture<Void> ended = new CompletableFuture<>();
  final Thread thread;

  BackgroundTask(Transport transport, String role) {
    this.transport = transport;
    thread = Threads.create(role, false, this::runToEnd);
  }

  /** Begins a graceful stop and returns at once. */
  public abstract void stop();

  /**
   * Waits until the task has stopped.
   *
   * @throws MillraceException if a wrong credential, a missing permission, an unknown queue or
   *     another permanent failure stopped the task
   */
  public final void await() {
    Threads.await(ended);
  }

  /**
   * Stops gracefully, and waits even if this thread is interrupted. It does not throw the task's
   * failure; use {@link #await} for that.
   */
  @Override
  public final void close() {
    stop();
    if (!isInCallback()) {
      ended.exceptionally(failure -> null).join();
    }
  }

  /** Begins a stop without a grace period. */
  void stopNow() {
    stop();
  }

  abstract void run() throws Exception;

  /** Returns whether the current thread runs this task's callback, and so must not wait for it. */
  abstract boolean isInCallback();

  final void start() {
    transport.tasks.add(this);
    thread.start();
  }

  private void runToEnd() {
    try {
      run();
      ended.complete(null);
    } catch (Throwable failure) {
      Millrace.LOG.log(Level.ERROR, thread.getName() + " stopped", failure);
      ended.completeExceptionally(failure);
    } finally {
      transport.tasks.remove(this);
    }
  }
}
