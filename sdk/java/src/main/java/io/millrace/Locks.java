package io.millrace;

import java.time.Duration;
import java.util.Optional;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;

/**
 * Distributed locks with fencing tokens. You do not create a lock first. Locks are not reentrant.
 */
public final class Locks {
  /** The time after which the broker ends a poll that has a request ID. */
  private static final Duration POLL_WAIT_MAX = Duration.ofSeconds(10);

  /** Longer than one poll, so that the broker keeps the waiter's position for the next poll. */
  private static final Duration WAIT_MAX = Duration.ofMinutes(1);

  /** Work that runs under a lock, returns a {@code T} and may throw an {@code E}. */
  @FunctionalInterface
  public interface Work<T, E extends Exception> {
    /** Does the work. The thread is interrupted if the lock is lost. */
    T run(HeldLock lock) throws E;
  }

  private record Grant(long token) {}

  private final Transport transport;

  Locks(Transport transport) {
    this.transport = transport;
  }

  /** Waits for a lock without a timeout. Use the result in a try-with-resources statement. */
  public HeldLock acquire(String name) {
    return acquire(name, LockOptions.defaults());
  }

  /**
   * Waits for a lock. It is renewed until you close it, and its loss interrupts this thread.
   *
   * @throws LockTimeoutException if the lock is still held after the wait timeout
   */
  public HeldLock acquire(String name, LockOptions options) {
    var deadline = Deadline.after(options.waitTimeout());
    var backoff = new Backoff();
    var acquisition = new Acquisition(name, options);
    Optional<HeldLock> lock = tryAcquire(name, options);
    while (lock.isEmpty() && !deadline.hasPassed()) {
      try {
        lock = acquisition.poll(deadline).map(HeldLock::hold);
      } catch (MillraceException outage) {
        if (!outage.isTransient()) {
          throw outage;
        }
        Threads.sleep(Deadline.min(backoff.next(), deadline.remaining()));
        if (deadline.hasPassed()) {
          throw outage;
        }
      }
    }
    long waitedMs = options.waitTimeout().toMillis();
    return lock.orElseThrow(
        () ->
            new LockTimeoutException("lock " + name + " is still held after " + waitedMs + " ms"));
  }

  /** Acquires a lock only if it is free now. */
  public Optional<HeldLock> tryAcquire(String name) {
    return tryAcquire(name, LockOptions.defaults());
  }

  /** Acquires a lock only if it is free now. The wait timeout of the options is ignored. */
  public Optional<HeldLock> tryAcquire(String name, LockOptions options) {
    var request =
        CompletableFuture.supplyAsync(new Acquisition(name, options)::tryNow, Threads.BACKGROUND);
    try {
      return Threads.await(request).map(HeldLock::hold);
    } catch (CallInterruptedException interrupt) {
      // The broker does not withdraw a request that has an idempotency key.
      request.thenAcceptAsync(lock -> lock.ifPresent(HeldLock::release), Threads.BACKGROUND);
      throw interrupt;
    }
  }

  /**
   * Acquires a lock, runs work on this thread, releases the lock and returns the work's result.
   *
   * @throws LockTimeoutException if the lock is still held after the wait timeout
   * @throws LockLostException if the lock was lost. An exception from the work becomes its cause.
   */
  public <T, E extends Exception> T withLock(String name, LockOptions options, Work<T, E> work)
      throws E {
    return acquire(name, options).runAndClose(work);
  }

  /**
   * Campaigns for a lock in the background, and calls {@code leader} each time this process wins
   * it. The election ends when you close it, or when the callback ends while it still leads.
   */
  public Election elect(String name, LockOptions options, Election.Leader leader) {
    var election = new Election(transport, name, options, leader);
    election.start();
    return election;
  }

  /** Returns the holders of a lock. A free lock has none. */
  public LockState get(String name) {
    return transport.call("GET", "/v1/locks/%s", name).read(LockState.class);
  }

  /** Returns the held locks that you may describe, sorted by name. */
  public Stream<LockState> list() {
    return transport.call("GET", "/v1/locks").list("locks", LockState.class);
  }

  /**
   * The requests for one grant. Their ID keeps the queue position, and recovers a lost response.
   */
  private final class Acquisition {
    private final String name;
    private final LockOptions options;
    private UUID requestId = UUID.randomUUID();

    Acquisition(String name, LockOptions options) {
      this.name = name;
      this.options = options;
    }

    Optional<HeldLock> tryNow() {
      return send(call(Duration.ZERO));
    }

    /** Waits without an idempotency key, so that a disconnect withdraws the request. */
    Optional<HeldLock> poll(Deadline deadline) {
      Duration wait = Deadline.min(deadline.remaining().plusMillis(1), WAIT_MAX);
      return send(call(wait).repeat(Call.Repeat.NEVER).singlePass());
    }

    private Call call(Duration wait) {
      return transport
          .call("PUT", "/v1/locks/%s", name)
          .body(options.waitTimeout(wait).with("request_id", requestId).values)
          .requiring("token")
          .longPoll(Deadline.min(wait, POLL_WAIT_MAX));
    }

    private Optional<HeldLock> send(Call call) {
      // A retry can return a stored response, so the lease counts from the first attempt.
      long sentNanos = System.nanoTime();
      try {
        var lock =
            new HeldLock(transport, name, call.read(Grant.class).token(), options.ttl(), sentNanos);
        // A failed confirmation releases this grant, so a later poll must not receive it again.
        requestId = UUID.randomUUID();
        if (System.nanoTime() - sentNanos > options.ttl().toNanos() / 10) {
          lock.confirm();
        }
        return Optional.of(lock);
      } catch (ConflictException heldByAnother) {
        return Optional.empty();
      }
    }
  }
}
