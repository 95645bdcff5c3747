package io.millrace;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.net.URLDecoder;
import java.net.http.HttpResponse;
import java.time.Duration;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * Tracks the leaders of the services' partitions (ADR 91). It fetches the map and verifies
 * addresses in the background, and only after a broker has forwarded a request.
 */
final class Router {
  /** Selects the partition that serves a request. Only a rate limit check has a domain. */
  record Route(String service, String key, String domain) {}

  record Broker(int id, String url, String instanceId) {}

  record RoutingMap(List<Broker> brokers, Map<String, List<Integer>> services) {}

  /** A broker whose address was verified. After the expiry, it may belong to another program. */
  record Leader(Broker broker, Deadline expiry) {}

  private static final Duration REFRESH_INTERVAL_MIN = Duration.ofMillis(250);
  private static final Duration REFRESH_INTERVAL_MAX = Duration.ofSeconds(8);
  private static final Duration VERIFICATION = Duration.ofSeconds(60);
  private static final int KEYED_DOMAINS_MAX = 1000;
  private static final Pattern LOOPBACK_URL =
      Pattern.compile("(?i)https?://(localhost|127\\.[\\d.]+|\\[::1])([:/].*)?");
  private static final Pattern ROUTED_PATH =
      Pattern.compile(
          "/v1/(locks|queues|counters)/((?<=counters/)[^/]+/[^/]+|(?<!counters/)[^/]+)");

  private final Supplier<RoutingMap> fetchMap;
  private final UnaryOperator<String> instanceAt;
  private final Map<Integer, Leader> leaders = new ConcurrentHashMap<>();
  private final Set<String> keyedDomains = new LinkedHashSet<>();
  private volatile RoutingMap map = new RoutingMap(List.of(), Map.of());
  private Duration interval = REFRESH_INTERVAL_MIN;
  private Deadline refreshAt = Deadline.after(Duration.ZERO);

  Router(Supplier<RoutingMap> fetchMap, UnaryOperator<String> instanceAt) {
    this.fetchMap = fetchMap;
    this.instanceAt = instanceAt;
  }

  static int partitionOf(String key, int partitionCount) {
    // The absolute value of Integer.MIN_VALUE is negative. The broker uses 0 instead.
    return Math.max(0, Math.abs(key.hashCode())) % partitionCount;
  }

  /** Returns the route to the lock, queue or counter in a request's path, or null. */
  static Route routeOf(String path) {
    Matcher match = ROUTED_PATH.matcher(path);
    return match.lookingAt()
        ? new Route(
            match.group(1).replace("queues", "jobs"),
            URLDecoder.decode(match.group(2), UTF_8),
            null)
        : null;
  }

  /** Returns whether an advertised URL is as safe as the configured ones. */
  static boolean mayUse(String advertised, List<String> configured) {
    if (!advertised.startsWith("https:")
        && configured.stream().anyMatch(url -> url.startsWith("https:"))) {
      return false;
    }
    // Behind a local proxy, a broker gives loopback URLs to remote clients too. Any user can listen
    // on those.
    var isLoopback = LOOPBACK_URL.asMatchPredicate();
    return !isLoopback.test(advertised) || configured.stream().allMatch(isLoopback);
  }

  synchronized Route routeOfCheck(String domain, Object key) {
    return new Route(
        "rate-limiter", keyedDomains.contains(domain) ? domain + "/" + key : domain, domain);
  }

  /** Returns the leader of a route's partition if its address was verified recently, or null. */
  Broker leaderOf(Route route) {
    List<Integer> ids = map.services().getOrDefault(route.service(), List.of());
    Integer id = ids.isEmpty() ? null : ids.get(partitionOf(route.key(), ids.size()));
    Leader leader = id == null ? null : leaders.get(id);
    if (leader == null || leader.expiry().hasPassed()) {
      return null;
    }
    if (leader.expiry().remaining().compareTo(VERIFICATION.dividedBy(2)) < 0) {
      refreshIfDue();
    }
    return leader.broker();
  }

  /** Stops using a leader until a later refresh verifies its address. */
  void suspend(Broker leader) {
    leaders.remove(leader.id());
  }

  /** Reads the routing headers of a broker's response. */
  synchronized void observe(Route route, HttpResponse<?> response) {
    if (response.headers().firstValue("Millrace-Forwarded").isPresent()) {
      refreshIfDue();
    }
    if (route.domain() == null || response.statusCode() != 200) {
      return;
    }
    if (!response.headers().allValues("Millrace-Partition-By").contains("key")) {
      keyedDomains.remove(route.domain());
    } else if (keyedDomains.add(route.domain()) && keyedDomains.size() > KEYED_DOMAINS_MAX) {
      keyedDomains.remove(keyedDomains.iterator().next());
    }
  }

  private synchronized void refreshIfDue() {
    long overdueNanos = System.nanoTime() - refreshAt.nanos();
    if (overdueNanos >= 0) {
      boolean wasIdle = overdueNanos > REFRESH_INTERVAL_MAX.toNanos();
      RoutingMap previous = map;
      refreshAt = Deadline.after(Deadline.FOREVER);
      CompletableFuture.runAsync(this::refresh, Threads.BACKGROUND)
          .whenComplete((done, failure) -> allowRefresh(wasIdle || !map.equals(previous)));
    }
  }

  /** Backs off while refreshes are frequent and change nothing, as behind a load balancer. */
  private synchronized void allowRefresh(boolean soon) {
    interval =
        soon ? REFRESH_INTERVAL_MIN : Deadline.min(interval.multipliedBy(2), REFRESH_INTERVAL_MAX);
    refreshAt = Deadline.after(interval);
  }

  private void refresh() {
    RoutingMap fetched = fetchMap.get();
    map = new RoutingMap(List.copyOf(fetched.brokers()), Map.copyOf(fetched.services()));
    leaders.values().removeIf(leader -> !map.brokers().contains(leader.broker()));
    map.brokers().stream()
        .map(broker -> Threads.BACKGROUND.submit(() -> verify(broker)))
        .toList()
        .forEach(Threads::await);
  }

  private void verify(Broker broker) {
    if (broker.instanceId().equals(instanceAt.apply(broker.url()))) {
      leaders.put(broker.id(), new Leader(broker, Deadline.after(VERIFICATION)));
    } else {
      suspend(broker);
    }
  }
}
