package io.millrace;

import java.lang.System.Logger.Level;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.function.Supplier;

/** A campaign for leadership that resumes after each loss. Create one with {@link Locks#elect}. */
public final class Election extends BackgroundTask {
  /** The work of a leader. */
  @FunctionalInterface
  public interface Leader {
    /**
     * Leads until the thread is interrupted, which happens when the lock is lost or the election
     * stops. Returning or throwing before that ends the election.
     */
    void lead(HeldLock lock) throws Exception;
  }

  private final Supplier<HeldLock> acquire;
  private final Leader leader;
  private final AtomicBoolean isStopping = new AtomicBoolean();
  private volatile HeldLock term;

  Election(Transport transport, String name, LockOptions options, Leader leader) {
    super(transport, "election-" + name);
    this.leader = leader;
    acquire = () -> new Locks(transport).acquire(name, options.waitTimeout(Deadline.FOREVER));
  }

  /** Returns whether this process holds the lock now. */
  public boolean isLeader() {
    return term != null && term.isHeld();
  }

  /** Interrupts the leader's callback and returns at once. The lock is released when that ends. */
  @Override
  public void stop() {
    if (!isStopping.getAndSet(true)) {
      thread.interrupt();
    }
  }

  @Override
  boolean isInCallback() {
    return thread == Thread.currentThread();
  }

  @Override
  void run() throws Exception {
    while (!isStopping.get()) {
      try {
        term = Backoff.outlastOutage("campaign for leadership", acquire);
        term.runAndClose(
            lock -> {
              leader.lead(lock);
              return null;
            });
        return;
      } catch (LockLostException lost) {
        Millrace.LOG.log(Level.WARNING, "{0}; campaigning again", lost.detail());
      } catch (Exception failure) {
        if (!isStopping.get()) {
          throw failure;
        }
      }
    }
  }
}
