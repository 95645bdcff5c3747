package io.millrace;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * An acquired lock that is renewed until you close it. If the lock is lost, the thread that
 * acquired it is interrupted.
 */
public final class HeldLock implements AutoCloseable {
  private final Transport transport;
  private final String name;
  private final long token;
  private final Duration ttl;
  private final Lease lease;
  private final AtomicBoolean isClosed = new AtomicBoolean();
  private volatile Future<?> renewalTimer;

  HeldLock(Transport transport, String name, long token, Duration ttl, long sentNanos) {
    this.transport = transport;
    this.name = name;
    this.token = token;
    this.ttl = ttl;
    lease = new Lease(ttl, sentNanos);
  }

  /** Returns the name of the lock. */
  public String name() {
    return name;
  }

  /** Returns the fencing token, which is larger than that of every earlier holder. */
  public long token() {
    return token;
  }

  /** Returns false once the lock is lost or closed. */
  public boolean isHeld() {
    return !isClosed.get() && !lease.isLost();
  }

  /**
   * Checks that the work may continue. Call it in code that does not respond to interrupts.
   *
   * @throws LockLostException if the lock is lost or closed
   */
  public void ensureHeld() {
    if (!isHeld()) {
      throw lost(isClosed.get() ? "it was closed" : lease.cancelReason());
    }
  }

  /**
   * Releases the lock, and clears the interrupt that its loss caused. If no broker is reachable,
   * the lock expires after its TTL. Later calls do nothing.
   *
   * @throws LockLostException if the lock was lost
   */
  @Override
  public void close() {
    if (isClosed.getAndSet(true)) {
      return;
    }
    lease.detach();
    renewalTimer.cancel(false);
    transport.leases.remove(lease);
    String reason = lease.cancelReason();
    // Another thread sends the release, so that an interrupt cannot abort it.
    var release = CompletableFuture.supplyAsync(this::release, Threads.BACKGROUND);
    if (reason != null) {
      throw lost(reason);
    }
    if (!release.join()) {
      throw lost("the broker rejected its release");
    }
  }

  /** Renews a lock that was granted after a wait, to give its lease a known start. */
  void confirm() {
    try {
      lease.renewed(renewal().send().sentNanos());
    } catch (MillraceException failure) {
      Threads.BACKGROUND.execute(this::release);
      throw failure;
    }
  }

  /** Starts the renewals, and makes a loss interrupt the current thread. */
  HeldLock hold() {
    lease.attach();
    transport.leases.add(lease);
    renewalTimer = Threads.schedule(lease.renewal(), this::renew);
    return this;
  }

  /**
   * Works like try-with-resources, except that a loss takes precedence over the work's exception.
   */
  <T, E extends Exception> T runAndClose(Locks.Work<T, E> work) throws E {
    T result;
    try {
      result = work.run(this);
    } catch (Throwable thrown) {
      try {
        close();
      } catch (LockLostException lost) {
        throw lost.causedBy(thrown);
      }
      throw thrown;
    }
    close();
    return result;
  }

  /** Sends the release. Returns false if the token no longer held the lock. */
  boolean release() {
    try {
      transport
          .call("DELETE", "/v1/locks/%s", name)
          .query("token", token)
          .attemptWithin(ttl.dividedBy(3))
          .retryFor(Deadline.min(ttl, transport.retryTimeout))
          .send();
      return true;
    } catch (MillraceException failure) {
      Millrace.LOG.log(Level.DEBUG, "failed to release lock " + name, failure);
      // A slow release can arrive after the expiry, although the work ended in time.
      return !"lock-lost".equals(failure.type()) || lease.expiry().hasPassed();
    }
  }

  /** Has no idempotency key, because a stored response would not extend the lease. */
  private Call renewal() {
    return transport
        .call("POST", "/v1/locks/%s/renew", name)
        .body(Map.of("token", token))
        .requiring("token")
        .repeat(Call.Repeat.FREELY)
        .attemptWithin(Lease.renewalTimeout(ttl));
  }

  private void renew() {
    if (!isHeld()) {
      return;
    }
    try {
      lease.renewed(renewal().singlePass().send().sentNanos());
      renewalTimer = Threads.schedule(lease.renewal(), this::renew);
    } catch (MillraceException failure) {
      if (failure.isTransient()) {
        renewalTimer = Threads.schedule(Deadline.after(Lease.renewalRetryDelay(ttl)), this::renew);
      } else {
        lease.lose(failure.detail());
      }
    }
  }

  private LockLostException lost(String reason) {
    return new LockLostException("lock " + name + " was lost: " + reason);
  }
}
