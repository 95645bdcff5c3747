package io.millrace;

import io.millrace.Attempt.Handler;
import io.millrace.WorkerApi.LeasedJob;
import io.millrace.WorkerApi.Reply;
import io.millrace.WorkerApi.Report;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Comparator;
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
import java.util.function.Consumer;

/**
 * Takes jobs from a queue, runs a handler for each, renews their leases and reports the outcomes.
 * Create one with {@link Jobs#worker}.
 */
public final class Worker extends BackgroundTask {
  /** How long an interrupted handler may take to end before its outcome is reported anyway. */
  private static final Duration CANCEL_GRACE = Duration.ofSeconds(1);

  /** Half of the body limit leaves space for one more report of the maximum size. */
  private static final int BATCH_BYTES_MAX = Codec.BODY_BYTES_MAX / 2;

  private record Renewal(Attempt attempt, Progress progress, Report report) {}

  private final WorkerApi api;
  private final Handler handler;
  private final JobHook hook;
  private final int concurrency;
  private final Duration stopTimeout;
  private final Consumer<MillraceException> onError;
  private final ExecutorService handlerThreads;

  // The monitor guards the fields below. An attempt is held, and occupies a slot, until the
  // broker has responded to its outcome.
  private final Object monitor = new Object();
  private final Set<Attempt> held = new LinkedHashSet<>();
  private final Deque<Attempt> finished = new ArrayDeque<>();
  private int hungCount;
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
            settings.names,
            settings.lease);
    handler = settings.handler;
    hook = settings.hook;
    concurrency = settings.concurrency;
    stopTimeout = settings.stopTimeout;
    onError = settings.onError;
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
      update(() -> held.forEach(attempt -> attempt.lease.cancel(Attempt.STOPPED)));
      taker.join();
      waitUntil(
          () -> held.isEmpty() || failure != null,
          CANCEL_GRACE.plus(api.transport().requestTimeout));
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
      waitUntil(() -> !isStopping && held.size() < usableSlots(), Deadline.FOREVER);
      freeSlots = usableSlots() - held.size();
    }
    UUID requestId = UUID.randomUUID();
    try {
      accept(Backoff.outlastOutage("take jobs", api.poll(requestId, freeSlots)::send), List.of());
    } catch (CallInterruptedException stopped) {
      recoverAbortedPoll(requestId, freeSlots);
      throw stopped;
    }
  }

  /** Returns the slots that no hung handler keeps. The first hung handlers give theirs up. */
  private int usableSlots() {
    return concurrency - Math.max(0, hungCount - Math.max(10, concurrency));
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
      int bytes = 0;
      while (!finished.isEmpty() && batch.size() < concurrency && bytes < BATCH_BYTES_MAX) {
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
          finish(attempt, Report.release(job, Duration.ZERO));
        } else {
          attempt.lease.onCancel(
              () -> Threads.schedule(Deadline.after(CANCEL_GRACE), () -> giveUp(attempt)));
          handlerThreads.execute(() -> execute(attempt));
        }
      }
      monitor.notifyAll();
    }
  }

  private void settle(Attempt attempt, String status) {
    held.remove(attempt);
    if (status.equals("lease-lost")) {
      Millrace.LOG.log(Level.WARNING, "lost the lease on job {0}", attempt.job.id());
    } else if (status.equals("result-dropped")) {
      Millrace.LOG.log(Level.WARNING, "the result of job {0} was dropped", attempt.job.id());
    }
  }

  /** Renews all leases in one request if one is due, and otherwise those with new progress. */
  private void renewLeases() {
    Threads.sleep(Lease.renewalRetryDelay(api.lease()));
    List<Attempt> live = new ArrayList<>();
    synchronized (monitor) {
      held.stream()
          .filter(attempt -> attempt.ownsSlot && !attempt.lease.isLost())
          .forEach(live::add);
    }
    boolean isDue = live.stream().anyMatch(attempt -> attempt.lease.renewal().hasPassed());
    // Progress that does not fit in this request comes first in the next one.
    live.sort(Comparator.comparingLong(attempt -> attempt.progressDue.nanos()));
    List<Renewal> renewals = new ArrayList<>();
    int bytes = 0;
    for (Attempt attempt : live) {
      Progress progress = bytes < BATCH_BYTES_MAX ? attempt.unsentProgress() : Progress.NONE;
      if (isDue || progress != Progress.NONE) {
        var report = Report.renew(attempt.job, progress);
        bytes += report.bytes();
        renewals.add(new Renewal(attempt, progress, report));
      }
    }
    try {
      if (!renewals.isEmpty()) {
        renew(renewals);
      }
    } catch (MillraceException rejected) {
      if (!rejected.isTransient()) {
        throw rejected;
      }
    }
  }

  private void renew(List<Renewal> renewals) {
    Transport.Response response = api.renew(renewals.stream().map(Renewal::report).toList()).send();
    var results = response.as(Reply.class).results().iterator();
    for (Renewal renewal : renewals) {
      Lease lease = renewal.attempt().lease;
      switch (results.next().status()) {
        case "lease-lost" -> lease.lose("the broker rejected the lease");
        case "stopping" -> lease.cancel(Attempt.CANCELLED);
        default -> lease.renewed(response.sentNanos());
      }
      renewal.attempt().confirmProgress(renewal.progress());
    }
  }

  private void execute(Attempt attempt) {
    Report outcome = attempt.run(handler, hook, api.queue(), api.transport().codec);
    synchronized (monitor) {
      finish(attempt, outcome);
      if (attempt.isHung) {
        update(() -> hungCount--);
      }
    }
  }

  /** Ends an attempt whose handler has not returned within the grace period of its interrupt. */
  private void giveUp(Attempt attempt) {
    int slotCount;
    synchronized (monitor) {
      if (attempt.outcome != null) {
        return;
      }
      attempt.isHung = true;
      hungCount++;
      slotCount = usableSlots();
      attempt.ownsSlot = slotCount == concurrency;
    }
    finish(attempt, attempt.endEarly());
    reportError(
        "the handler of job %s is hung: %s, but the handler did not end within 1 s of its interrupt; set timeouts on its blocking calls"
            .formatted(attempt.job.id(), attempt.lease.cancelReason()));
    if (slotCount <= 0) {
      reportError(
          "the worker for queue %s cannot take jobs, because hung handlers occupy all its slots; restart the process"
              .formatted(api.queue()));
    }
  }

  private void reportError(String message) {
    try {
      onError.accept(new MillraceException(Problem.local(message)));
    } catch (RuntimeException thrown) {
      Millrace.LOG.log(Level.ERROR, "the error callback failed on: " + message, thrown);
    }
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
    private final Set<String> names;
    private JobHook hook;
    private int concurrency = 1;
    private Duration lease = Duration.ofSeconds(30);
    private Duration stopTimeout = Duration.ofSeconds(30);
    private String owner;
    private Consumer<MillraceException> onError =
        error -> Millrace.LOG.log(Level.ERROR, error.detail());

    Builder(Transport transport, String queue, Set<String> names, Handler handler) {
      this.transport = transport;
      this.queue = queue;
      this.names = names;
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

    /**
     * Sets a unique name for this process, which is shown with its jobs. Default: the process ID,
     * host name and a random suffix.
     */
    public Builder owner(String name) {
      owner = name;
      return this;
    }

    /**
     * Sets the callback for a hung handler, which ignores its interrupt, and for a worker that has
     * lost all its slots to such handlers. Default: log an error.
     */
    public Builder onError(Consumer<MillraceException> callback) {
      onError = Objects.requireNonNull(callback);
      return this;
    }

    /** Sets the code that runs around each handler. Default: none. */
    public Builder around(JobHook hook) {
      this.hook = Objects.requireNonNull(hook);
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
