package io.millrace;

import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.net.ConnectException;
import java.net.URI;
import java.net.http.HttpClient;
import java.net.http.HttpConnectTimeoutException;
import java.net.http.HttpHeaders;
import java.net.http.HttpRequest;
import java.net.http.HttpRequest.BodyPublishers;
import java.net.http.HttpResponse;
import java.net.http.HttpTimeoutException;
import java.nio.channels.UnresolvedAddressException;
import java.time.Duration;
import java.util.Arrays;
import java.util.Collections;
import java.util.Deque;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Set;
import java.util.StringJoiner;
import java.util.UUID;
import java.util.concurrent.CancellationException;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ConcurrentLinkedDeque;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;

/** Sends calls to a cluster, with routing, failover, retries and idempotency keys. */
final class Transport {
  /** A response, and the {@link System#nanoTime} at which its attempt was sent. */
  record Response(HttpResponse<String> http, long sentNanos, Codec codec) {
    <T> T as(Class<T> type) {
      return codec.read(http.body(), type);
    }
  }

  /** A reusable idempotency key. The broker stores only the latest response of each slot. */
  private record Slot(UUID id, long sequence) {}

  private static final Duration PROBE_TIMEOUT = Duration.ofSeconds(2);

  final Router router = new Router(this::fetchRoutingMap, this::instanceAt);
  final Duration requestTimeout;
  final Duration retryTimeout;
  final Duration checkTimeout;
  final Codec codec;

  /** The workers and elections that must stop before the transport closes. */
  final Set<BackgroundTask> tasks = ConcurrentHashMap.newKeySet();

  /** The leases of held locks, which are lost when the transport closes. */
  final Set<Lease> leases = ConcurrentHashMap.newKeySet();

  /** If true, the TLS settings are right, so a certificate error is an ordinary outage. */
  private volatile boolean hasResponse;

  private final Batcher batcher = new Batcher();
  private final boolean isRouting;
  private final List<String> urls;
  private final String authorization;
  private final AtomicInteger preferredIndex = new AtomicInteger();
  private final Deque<Slot> idleSlots = new ConcurrentLinkedDeque<>();
  private final Set<Future<?>> longPolls = ConcurrentHashMap.newKeySet();
  private volatile HttpClient http;

  Transport(
      HttpClient http,
      List<String> urls,
      String authorization,
      Duration requestTimeout,
      Duration retryTimeout,
      Duration checkTimeout,
      Codec codec,
      boolean isRouting) {
    this.isRouting = isRouting;
    this.http = http;
    this.urls = urls;
    this.authorization = authorization;
    this.requestTimeout = requestTimeout;
    this.retryTimeout = retryTimeout;
    this.checkTimeout = checkTimeout;
    this.codec = codec;
  }

  Call call(String method, String path, String... names) {
    return new Call(this, method, path, names);
  }

  Response send(Call call) {
    HttpRequest.Builder request = HttpRequest.newBuilder();
    if (call.body == null) {
      request.method(call.method, BodyPublishers.noBody());
    } else {
      request.method(call.method, BodyPublishers.ofString(call.body));
      request.header("Content-Type", "application/json");
    }
    if (authorization != null) {
      request.header("Authorization", authorization);
    }
    if (call.fence != null) {
      request.header("Fence-Lock", call.fence.name());
      request.header("Fence-Token", Long.toString(call.fence.token()));
    }
    if (call.idempotencyKey != null) {
      request.header("Idempotency-Key", call.idempotencyKey);
    }
    if (call.repeat != Call.Repeat.WITH_KEY || call.idempotencyKey != null) {
      return sendWithFailover(call, request);
    }
    Slot slot =
        Objects.requireNonNullElseGet(idleSlots.poll(), () -> new Slot(UUID.randomUUID(), 1));
    request.header("Idempotency-Key", "millrace-slot:" + slot.id() + ":" + slot.sequence());
    try {
      return sendWithFailover(call, request);
    } finally {
      idleSlots.push(new Slot(slot.id(), slot.sequence() + 1));
    }
  }

  /** Lets an item share a request with the concurrent ones that have the same group and leader. */
  JsonNode batched(Router.Route route, String group, Object item, Batcher.Sender sender) {
    var key = Arrays.asList(route.service(), group, router.leaderOf(route));
    return batcher.submit(key, item, sender);
  }

  void close() {
    tasks.forEach(BackgroundTask::stopNow);
    tasks.forEach(BackgroundTask::close);
    // Java 17 cannot close an HttpClient. Its connections and threads end once it is unreachable.
    http = null;
    longPolls.forEach(poll -> poll.cancel(true));
    // Last, or a cancelled holder could release its lock to a waiter of this client.
    leases.forEach(lease -> lease.lose("the client was closed"));
  }

  private Response sendWithFailover(Call call, HttpRequest.Builder request) {
    var deadline = Deadline.after(call.retryTimeout.plus(call.pollWait));
    var backoff = new Backoff();
    Map<String, Problem> failures = new LinkedHashMap<>();
    Duration timeout = call.attemptTimeout.plus(call.pollWait);
    Router.Broker leader = call.route == null ? null : router.leaderOf(call.route);
    if (leader != null) {
      // Half of the time remains for the configured URL, in case the leader drops all packets.
      Duration half = timeout.plus(call.pollWait).dividedBy(2);
      Response response = attemptLeader(call, request, leader.url(), half);
      if (response != null) {
        return response;
      }
      router.suspend(leader);
      timeout = Deadline.min(timeout, Collections.max(List.of(half, deadline.remaining())));
    }
    Deadline retryAt = Deadline.after(Duration.ZERO);
    Response fallback = null;
    int firstIndex = preferredIndex.get();
    for (int attempt = 0; ; attempt++) {
      int index = (firstIndex + attempt) % urls.size();
      String url = urls.get(index);
      boolean mayRepeat = call.repeat != Call.Repeat.NEVER;
      boolean mayBeStale = false;
      try {
        Response response = exchange(call, request.uri(URI.create(url + call.target())), timeout);
        hasResponse = true;
        int status = response.http().statusCode();
        if (call.isSuccess(status, response.http().body())) {
          return response;
        }
        Problem problem = Problem.parse(status, response.http().body());
        if (problem.type() == null) {
          moveOnFrom(index);
        } else if (response.http().body().contains("\"results\":")) {
          // An isolated broker adds the results by on_error to its rejection of rate limit checks.
          fallback = response;
          mayBeStale = attempt == 0;
        }
        if (!problem.isRetriable()) {
          throw problem.inOptionNames(call).toException();
        }
        failures.put(url, problem);
        retryAt = Deadline.after(retryAfter(response.http().headers()));
      } catch (IOException failure) {
        if (!hasResponse) {
          Tls.throwIfCertificateError(url, failure);
        }
        // An attempt that the deadline cut short must not hide an earlier, real cause.
        failures.merge(
            url,
            Problem.local(describe(failure, timeout)),
            (earlier, latest) -> deadline.hasPassed() ? earlier : latest);
        mayBeStale = attempt == 0 && !(failure instanceof HttpTimeoutException);
        mayRepeat |=
            failure instanceof ConnectException || failure instanceof HttpConnectTimeoutException;
      }
      moveOnFrom(index);
      boolean hasTriedAll = (attempt + 1) % urls.size() == 0 && !mayBeStale;
      if (fallback != null && (hasTriedAll || deadline.hasPassed())) {
        return fallback;
      }
      if (!mayRepeat || (hasTriedAll && call.isSinglePass)) {
        throw giveUp(failures, failures.get(url));
      }
      if (hasTriedAll) {
        Threads.sleep(Deadline.min(retryAt.remaining().plus(backoff.next()), deadline.remaining()));
      }
      timeout = Deadline.min(timeout, deadline.remaining());
      if (timeout.isZero()) {
        throw giveUp(failures, failures.get(url));
      }
    }
  }

  /** Makes later calls start with the next URL, unless a concurrent call has already moved on. */
  private void moveOnFrom(int index) {
    preferredIndex.compareAndSet(index, (index + 1) % urls.size());
  }

  /** Returns null if a configured URL must get the request. Any routed request can be repeated. */
  private Response attemptLeader(
      Call call, HttpRequest.Builder request, String url, Duration timeout) {
    try {
      Response response = exchange(call, request.uri(URI.create(url + call.target())), timeout);
      int status = response.http().statusCode();
      if (call.isSuccess(status, response.http().body())) {
        return response;
      }
      Problem problem = Problem.parse(status, response.http().body());
      // A denial is not final, because the configured URL may be a proxy that adds credentials.
      if (problem.isRetriable() || problem.type() == null || status == 401 || status == 403) {
        return null;
      }
      throw problem.inOptionNames(call).toException();
    } catch (IOException failure) {
      return null;
    }
  }

  private Router.RoutingMap fetchRoutingMap() {
    return call("GET", "/v1/routing").singlePass().read(Router.RoutingMap.class);
  }

  /** Returns the ID of the broker process at an advertised URL, or null. Sends no credentials. */
  private String instanceAt(String url) {
    if (!Router.mayUse(url, urls)) {
      return null;
    }
    Call probe = call("GET", "/v1/routing/instance");
    try {
      var request = HttpRequest.newBuilder(URI.create(url + probe.target()));
      return exchange(probe, request, PROBE_TIMEOUT).as(Router.Broker.class).instanceId();
    } catch (IOException | RuntimeException notThatBroker) {
      return null;
    }
  }

  private Response exchange(Call call, HttpRequest.Builder request, Duration timeout)
      throws IOException {
    HttpClient client = http;
    if (client == null) {
      throw closed();
    }
    long sentNanos = System.nanoTime();
    var deadline = Deadline.after(timeout);
    HttpRequest timed = request.timeout(timeout).build();
    HttpResponse.BodyHandler<String> body = head -> new TimedBody(deadline);
    try {
      var response =
          call.pollWait.isZero()
              ? client.send(timed, body)
              : awaitLongPoll(client.sendAsync(timed, body));
      if (isRouting && call.route != null) {
        router.observe(call.route, response);
      }
      return new Response(response, sentNanos, codec);
    } catch (InterruptedException interrupt) {
      throw Threads.interrupted(interrupt);
    }
  }

  /** Lets {@link #close} disconnect a long poll, which could otherwise still be granted a lock. */
  private <T> T awaitLongPoll(Future<T> poll) throws IOException, InterruptedException {
    longPolls.add(poll);
    try {
      if (http != null) {
        return poll.get();
      }
    } catch (ExecutionException | CancellationException failure) {
      if (http != null) {
        throw failure.getCause() instanceof IOException cause ? cause : new IOException(failure);
      }
    } finally {
      poll.cancel(true);
      longPolls.remove(poll);
    }
    throw closed();
  }

  private static MillraceException closed() {
    return new MillraceException(Problem.local("the client is closed"));
  }

  private static Duration retryAfter(HttpHeaders headers) {
    String seconds = headers.firstValue("Retry-After").orElse("");
    return Duration.ofSeconds(seconds.matches("\\d{1,9}") ? Long.parseLong(seconds) : 0);
  }

  /** Describes an I/O failure. HttpClient's connection errors have no message of their own. */
  private static String describe(IOException failure, Duration timeout) {
    if (failure instanceof HttpTimeoutException) {
      return "timed out after " + timeout.toMillis() + " ms";
    }
    for (Throwable cause = failure; cause != null; cause = cause.getCause()) {
      if (cause instanceof UnresolvedAddressException) {
        return "unknown host";
      }
    }
    return failure instanceof ConnectException
        ? Objects.requireNonNullElse(failure.getMessage(), "connection refused")
        : failure.toString();
  }

  private static MillraceException giveUp(Map<String, Problem> failures, Problem last) {
    if (last.isQuota()) {
      return last.toException();
    }
    var detail = new StringJoiner("; ", "no broker is available: ", "");
    failures.forEach((url, problem) -> detail.add(url + " (" + problem.detail() + ")"));
    return new UnavailableException(new Problem(last.status(), last.type(), detail.toString()));
  }
}
