package io.millrace;

import io.millrace.WorkerApi.LeasedJob;
import io.millrace.WorkerApi.Reply;
import io.millrace.WorkerApi.Report;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Objects;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;

/**
 * Takes jobs from a queue, runs a handler for each, renews their leases and reports the outcomes.
 * Create one with {@link Jobs#worker}.
 */
public final class Worker extends BackgroundTask {
  /** How long an interrupted handler may take to end before its job is released anyway. */
  private static final Duration CANCEL_GRACE = Duration.ofSeconds(1);

  /** A job handler, together with the conversion of its payload. */
  interface Handler {
    Object handle(LeasedJob job, Lease lease) throws Exception;
  }

  /** A leased job. It occupies a slot until the broker has responded to its outcome. */
  private static final class Attempt {
    final LeasedJob job;
    final Lease lease;
    Report outcome;

    /** False after a rejected outcome, whose request has already refilled the slot. */
    boolean ownsSlot = true;

    Attempt(LeasedJob job, Lease lease) {
      this.job = job;
      this.lease = lease;
    }
  }

  private final WorkerApi api;
  private final Handler handler;
  private final int concurrency;
  private final Duration stopTimeout;
  private final ExecutorService handlerThreads;

  // The monitor guards the fields below and the outcome of each attempt.
  private final Object monitor = new Object();
  private final Set<Attempt> held = new LinkedHashSet<>();
  private final Deque<Attempt> finished = new ArrayDeque<>();
  private boolean isStopping;
  private boolean skipsStopTimeout;
  private RuntimeException failure;

  private Worker(Builder settings) {
    super(settings.transport, "worker-" + settings.queue);
    api =
        new WorkerApi(
            settings.transport,
            settings.queue,
            Objects.requireNonNullElseGet(settings.owner, Millrace::processName),
            settings.lease);
    handler = settings.handler;
    concurrency = settings.concurrency;
    stopTimeout = settings.stopTimeout;
    handlerThreads = Executors.newCachedThreadPool(Threads.daemons("job-" + settings.queue));
  }

  /**
   * Stops taking jobs and returns at once. Running handlers can finish until the stop timeout. They
   * are then interrupted, and their jobs return to the queue without using an attempt.
   */
  @Override
  public void stop() {
    update(() -> isStopping = true);
  }

  @Override
  void stopNow() {
    update(() -> skipsStopTimeout = true);
    stop();
  }

  @Override
  boolean isInCallback() {
    synchronized (monitor) {
      return held.stream().anyMatch(attempt -> attempt.lease.isAttachedHere());
    }
  }

  @Override
  void run() throws InterruptedException {
    Thread taker = startLoop("take", this::takeJobs);
    Thread reporter = startLoop("report", this::reportOutcomes);
    Thread renewer = startLoop("renew", this::renewLeases);
    try {
      waitUntil(() -> isStopping, Deadline.FOREVER);
      taker.interrupt();
      waitUntil(() -> held.isEmpty() || failure != null || skipsStopTimeout, stopTimeout);
      update(() -> held.forEach(attempt -> attempt.lease.cancel("the worker stopped")));
      drain(CANCEL_GRACE);
      taker.join();
      update(() -> held.forEach(attempt -> finish(attempt, Report.release(attempt.job))));
      drain(api.transport().requestTimeout);
    } finally {
      List.of(taker, reporter, renewer).forEach(Thread::interrupt);
      handlerThreads.shutdown();
    }
    synchronized (monitor) {
      if (failure != null) {
        throw failure;
      }
    }
  }

  private void drain(Duration timeout) {
    waitUntil(() -> held.isEmpty() || failure != null, timeout);
  }

  /** Repeats a step on a new thread until that is interrupted. A failure stops the worker. */
  private Thread startLoop(String role, Runnable step) {
    Thread loop =
        Threads.create(
            role + "-" + api.queue(),
            true,
            () -> {
              while (true) {
                step.run();
              }
            });
    loop.setUncaughtExceptionHandler(
        (ended, cause) -> {
          if (!(cause instanceof CallInterruptedException)) {
            update(() -> failure = Objects.requireNonNullElse(failure, Threads.unchecked(cause)));
            stop();
          }
        });
    loop.start();
    return loop;
  }

  /**
   * Fills the free slots. They stay free meanwhile, because a report refills only its own slots.
   */
  private void takeJobs() {
    int freeSlots;
    synchronized (monitor) {
      waitUntil(() -> !isStopping && held.size() < concurrency, Deadline.FOREVER);
      freeSlots = concurrency - held.size();
    }
    UUID requestId = UUID.randomUUID();
    try {
      accept(Backoff.outlastOutage("take jobs", api.poll(requestId, freeSlots)::send), List.of());
    } catch (CallInterruptedException stopped) {
      recoverAbortedPoll(requestId, freeSlots);
      throw stopped;
    }
  }

  /** Fetches the leases that an aborted poll may have been granted, so that they are released. */
  private void recoverAbortedPoll(UUID requestId, int jobCount) {
    Thread.interrupted();
    try {
      Call repeat = api.take(requestId, jobCount, Duration.ZERO).attemptWithin(CANCEL_GRACE);
      accept(repeat.singlePass().send(), List.of());
    } catch (MillraceException unreachable) {
      Millrace.LOG.log(
          Level.DEBUG, "failed to end the last poll; its leases will expire", unreachable);
    }
  }

  private void reportOutcomes() {
    List<Attempt> batch = new ArrayList<>();
    Call call;
    synchronized (monitor) {
      waitUntil(() -> !finished.isEmpty(), Deadline.FOREVER);
      // Half of the body limit leaves space for one more result of the maximum size.
      int bytes = 0;
      while (!finished.isEmpty()
          && batch.size() < concurrency
          && bytes < Codec.BODY_BYTES_MAX / 2) {
        bytes += finished.peek().outcome.bytes();
        batch.add(finished.remove());
      }
      int freedSlots = (int) batch.stream().filter(attempt -> attempt.ownsSlot).count();
      call =
          api.report(
              batch.stream().map(attempt -> attempt.outcome).toList(), isStopping ? 0 : freedSlots);
    }
    accept(Backoff.outlastOutage("report jobs", call::send), batch);
  }

  /** Frees the slots of reported jobs and starts the newly leased jobs, in one atomic step. */
  private void accept(Transport.Response response, List<Attempt> reported) {
    Reply reply = response.as(Reply.class);
    synchronized (monitor) {
      for (int index = 0; index < reported.size(); index++) {
        settle(reported.get(index), reply.results().get(index).status());
      }
      for (LeasedJob job : reply.jobs()) {
        var attempt = new Attempt(job, new Lease(api.lease(), response.sentNanos()));
        held.add(attempt);
        if (isStopping) {
          finish(attempt, Report.release(job));
        } else {
          handlerThreads.execute(() -> finish(attempt, execute(attempt)));
        }
      }
      monitor.notifyAll();
    }
  }

  private void settle(Attempt attempt, String status) {
    held.remove(attempt);
    if (status.equals("result-too-large")) {
      attempt.outcome =
          Report.fail(attempt.job, "the result is too large or nested too deeply", true);
      attempt.ownsSlot = false;
      held.add(attempt);
      finished.add(attempt);
    } else if (status.equals("lease-lost")) {
      Millrace.LOG.log(Level.WARNING, "lost the lease on job {0}", attempt.job.id());
    }
  }

  /** Renews all leases in one request if one of them is due. */
  private void renewLeases() {
    Threads.sleep(Lease.renewalRetryDelay(api.lease()));
    List<Attempt> live;
    synchronized (monitor) {
      live = held.stream().filter(attempt -> attempt.ownsSlot && !attempt.lease.isLost()).toList();
    }
    if (live.stream().noneMatch(attempt -> attempt.lease.renewal().hasPassed())) {
      return;
    }
    try {
      Transport.Response response =
          api.renew(live.stream().map(attempt -> attempt.job).toList()).send();
      var results = response.as(Reply.class).results().iterator();
      for (Attempt attempt : live) {
        String status = results.next().status();
        if (status.equals("lease-lost")) {
          attempt.lease.lose("the broker rejected the lease");
        } else {
          attempt.lease.renewed(response.sentNanos());
        }
        if (status.equals("stopping")) {
          attempt.lease.cancel("the job was cancelled");
        }
      }
    } catch (MillraceException rejected) {
      if (!rejected.isTransient()) {
        throw rejected;
      }
    }
  }

  private Report execute(Attempt attempt) {
    LeasedJob job = attempt.job;
    Lease lease = attempt.lease;
    lease.attach();
    try {
      if (lease.cancelReason() != null) {
        return Report.release(job);
      }
      Object result = handler.handle(job, lease);
      // A cancelled handler may have returned early, so its result does not count.
      if (lease.cancelReason() == null) {
        return Report.complete(job, api.transport().codec.writeValue("result", result));
      }
    } catch (Throwable thrown) {
      if (lease.cancelReason() == null) {
        Millrace.LOG.log(
            Level.WARNING, "attempt " + job.attempt() + " of job " + job.id() + " failed", thrown);
        return Report.fail(job, thrown.toString(), !(thrown instanceof NonRetryableException));
      }
    } finally {
      lease.detach();
    }
    // A lost lease uses an attempt. Otherwise a job that stalls its worker would run forever.
    return lease.isLost() ? Report.fail(job, lease.cancelReason(), true) : Report.release(job);
  }

  /** Queues the outcome of an attempt, unless the attempt already has one. */
  private void finish(Attempt attempt, Report outcome) {
    synchronized (monitor) {
      if (attempt.outcome == null) {
        attempt.outcome = outcome;
        finished.add(attempt);
        monitor.notifyAll();
      }
    }
  }

  private void update(Runnable change) {
    synchronized (monitor) {
      change.run();
      monitor.notifyAll();
    }
  }

  private void waitUntil(BooleanSupplier condition, Duration timeout) {
    var deadline = Deadline.after(timeout);
    synchronized (monitor) {
      try {
        while (!condition.getAsBoolean() && !deadline.hasPassed()) {
          TimeUnit.NANOSECONDS.timedWait(monitor, deadline.remaining().toNanos());
        }
      } catch (InterruptedException interrupt) {
        throw Threads.interrupted(interrupt);
      }
    }
  }

  /** The settings of a worker. An invalid value throws {@link InvalidRequestException}. */
  public static final class Builder {
    private final Transport transport;
    private final String queue;
    private final Handler handler;
    private int concurrency = 1;
    private Duration lease = Duration.ofSeconds(30);
    private Duration stopTimeout = Duration.ofSeconds(30);
    private String owner;

    Builder(Transport transport, String queue, Handler handler) {
      this.transport = transport;
      this.queue = queue;
      this.handler = handler;
    }

    /** Sets how many jobs run at once, each on its own thread: 1 to 1,000. Default: 1. */
    public Builder concurrency(int jobCount) {
      Arguments.require(
          jobCount >= 1 && jobCount <= WorkerApi.BATCH_JOBS_MAX,
          "concurrency must be from 1 to 1,000, but is " + jobCount);
      concurrency = jobCount;
      return this;
    }

    /**
     * Sets how long a job stays leased if this worker dies: 1 s to 1 day. A handler may run for
     * longer, because the worker renews the lease. Default: 30 s.
     */
    public Builder lease(Duration duration) {
      lease = Arguments.duration("lease", duration, Duration.ofSeconds(1));
      return this;
    }

    /** Sets how long a graceful stop waits before it interrupts the handlers. Default: 30 s. */
    public Builder stopTimeout(Duration timeout) {
      stopTimeout = Arguments.duration("stopTimeout", timeout, Duration.ZERO);
      return this;
    }

    /** Sets the name that is shown with running jobs. Default: the process ID and host name. */
    public Builder owner(String name) {
      owner = name;
      return this;
    }

    /** Starts the worker in the background. Use {@link Worker#await} to receive its failure. */
    public Worker start() {
      var worker = new Worker(this);
      worker.start();
      return worker;
    }
  }
}
