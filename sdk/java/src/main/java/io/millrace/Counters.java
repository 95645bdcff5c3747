package io.millrace;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.stream.Stream;

/** Durable 64-bit counters. A retried change is applied once. */
public final class Counters {
  private final Transport transport;
  private final HeldLock fence;

  Counters(Transport transport, HeldLock fence) {
    this.transport = transport;
    this.fence = fence;
  }

  /**
   * Returns these calls with a lock's fencing token. A change throws {@link ConflictException} if
   * the token is stale.
   */
  public Counters fencedBy(HeldLock lock) {
    return new Counters(transport, Objects.requireNonNull(lock));
  }

  /** Adds 1 and returns the new value. The first increment creates the counter. */
  public long increment(String namespace, Object name) {
    return increment(namespace, name, 1);
  }

  /**
   * Adds an amount, which can be negative, and returns the new value.
   *
   * @throws ConflictException if the counter would overflow
   */
  public long increment(String namespace, Object name, long amount) {
    return increment(namespace, name, amount, null);
  }

  /**
   * Adds an amount once, even if you repeat the call with the same counter and key within 24 hours.
   */
  public long increment(String namespace, Object name, long amount, Object idempotencyKey) {
    String key = Arguments.keyHeader("counter", namespace + "\n" + name, idempotencyKey);
    // The broker requires a string for numbers that a double might round.
    Object by = Math.abs((double) amount) < 1e15 ? amount : Long.toString(amount);
    Object increment = Map.of("name", Arguments.key(name), "by", by, "get", true);
    var route = new Router.Route("counters", namespace + "/" + name, null);
    Batcher.Sender sender = increments -> send(namespace, route, increments, key);
    // Each partition checks a fencing token by itself, so a rejected batch could apply in part.
    JsonNode result =
        fence == null && key == null
            ? transport.batched(route, namespace, increment, sender)
            : sender.apply(List.of(increment)).get(0);
    if (!result.has("value")) {
      String detail = result.path("error").asText("the response has no value for counter " + name);
      throw new Problem(409, "not-counted", detail).toException();
    }
    return result.get("value").asLong();
  }

  /** Returns the value of a counter, which is 0 if the counter does not exist. */
  public long get(String namespace, Object name) {
    try {
      return valueOf(call("GET", "/v1/counters/%s/%s", namespace, Arguments.key(name)));
    } catch (NotFoundException failure) {
      // An unknown path, as from a wrong base URL, has the same problem type.
      if (!failure.detail().startsWith("counter ")) {
        throw failure;
      }
      return 0;
    }
  }

  /** Returns the counters of a namespace, sorted by name. */
  public Stream<Counter> list(String namespace) {
    return call("GET", "/v1/counters/%s", namespace).list("counters", Counter.class);
  }

  /** Atomically sets a counter to 0 and returns its previous value. */
  public long reset(String namespace, Object name) {
    return valueOf(call("POST", "/v1/counters/%s/%s/reset", namespace, Arguments.key(name)));
  }

  /** Deletes a counter and returns its last value. */
  public long delete(String namespace, Object name) {
    return valueOf(call("DELETE", "/v1/counters/%s/%s", namespace, Arguments.key(name)));
  }

  private JsonNode send(String namespace, Router.Route route, List<Object> increments, String key) {
    Call call = call("POST", "/v1/counters/%s", namespace).routedBy(route).withKey(key);
    if (increments.size() == 1) {
      return Codec.API.createArrayNode().add(call.body(increments.get(0)).read(JsonNode.class));
    }
    try {
      return call.body(increments).read(JsonNode.class).path("results");
    } catch (QuotaExceededException failure) {
      // If one partition had no memory for the key, the others may have applied their increments.
      throw "idempotency-key-too-many".equals(failure.type())
          ? new UnavailableException(new Problem(503, failure.type(), failure.detail()))
          : failure;
    }
  }

  private static long valueOf(Call call) {
    return call.read(Counter.class).value();
  }

  private Call call(String method, String path, String... names) {
    return transport.call(method, path, names).fencedBy(fence);
  }
}
