package io.millrace;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JavaType;
import java.net.URLEncoder;
import java.time.Duration;
import java.util.Arrays;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.stream.Stream;

/** One API call: a request, and the rules for repeating it. */
final class Call {
  /** Whether to repeat a request that may have reached a broker. */
  enum Repeat {
    FREELY,
    WITH_KEY,
    NEVER
  }

  /** The fields of a page stay text, so that the payloads in them are preserved exactly. */
  private static final JavaType PAGE =
      Codec.API.getTypeFactory().constructMapType(Map.class, String.class, Json.class);

  private final Transport transport;
  private final String path;
  private final Map<String, String> query = new LinkedHashMap<>();
  final String method;
  String body;
  Repeat repeat;
  Duration attemptTimeout;
  Duration retryTimeout;
  Duration pollWait = Duration.ZERO;
  boolean isSinglePass;
  HeldLock fence;
  String idempotencyKey;
  Router.Route route;
  private String requiredField;

  /** Creates a call. Each {@code %s} in the path is replaced with an escaped name. */
  Call(Transport transport, String method, String path, String... names) {
    for (String name : names) {
      Arguments.require(
          name != null && !List.of("", ".", "..").contains(name),
          "a name must not be null, empty, '.' or '..'");
    }
    this.transport = transport;
    this.method = method;
    this.path = path.formatted(Arrays.stream(names).map(Call::escape).toArray());
    route = Router.routeOf(this.path);
    repeat = method.equals("GET") ? Repeat.FREELY : Repeat.WITH_KEY;
    attemptTimeout = transport.requestTimeout;
    retryTimeout = transport.retryTimeout;
  }

  /**
   * Sets a query parameter. A null value is an error, because a missing filter would select all.
   */
  Call query(String name, Object value) {
    Arguments.requireFilter(name, value);
    query.put(name, name + "=" + escape(Fields.toApiValue(value).toString()));
    return this;
  }

  Call body(Object value) {
    body = path.startsWith("/v1/queues/") ? Codec.writeJobsBody(value) : Codec.writeBody(value);
    // A large body takes time to send, and can wait for the broker's memory.
    attemptTimeout = attemptTimeout.plusSeconds(body.length() / Codec.BODY_BYTES_MAX);
    return this;
  }

  /** Sends the fencing token of a lock, unless the lock is null. */
  Call fencedBy(HeldLock lock) {
    fence = lock;
    return this;
  }

  /** Replaces the generated Idempotency-Key, unless the key is null. */
  Call withKey(String key) {
    idempotencyKey = key;
    return this;
  }

  /** Replaces the route that the path implies. */
  Call routedBy(Router.Route route) {
    this.route = route;
    return this;
  }

  Call repeat(Repeat repeat) {
    this.repeat = repeat;
    return this;
  }

  /** Extends both timeouts by the time for which the broker may delay its response. */
  Call longPoll(Duration wait) {
    pollWait = wait;
    return this;
  }

  Call attemptWithin(Duration timeout) {
    attemptTimeout = Deadline.min(attemptTimeout, timeout);
    return this;
  }

  Call retryFor(Duration timeout) {
    retryTimeout = timeout;
    return this;
  }

  /** Tries each broker once. A sole broker gets a second attempt if its connection was stale. */
  Call singlePass() {
    isSinglePass = true;
    return this;
  }

  /** A success without this field comes from another server, and must not grant a lease. */
  Call requiring(String field) {
    requiredField = '"' + field + '"';
    return this;
  }

  /** Returns whether a response is a broker's success. Its caller parses the body. */
  boolean isSuccess(int status, String json) {
    return status < 300
        && json.startsWith("{")
        && (requiredField == null || (json.contains(requiredField) && Codec.isValid(json)));
  }

  String target() {
    return query.isEmpty() ? path : path + "?" + String.join("&", query.values());
  }

  Transport.Response send() {
    return transport.send(this);
  }

  <T> T read(Class<T> type) {
    return send().as(type);
  }

  /** Requests the first page now, and each further page when the stream reaches it. */
  <T> Stream<T> list(String field, Class<T> type) {
    JavaType items = Codec.API.getTypeFactory().constructCollectionType(List.class, type);
    return Stream.iterate(readPage(), Objects::nonNull, this::pageAfter)
        .<List<T>>map(page -> transport.codec.read(Objects.toString(page.get(field), "[]"), items))
        .flatMap(List::stream);
  }

  private Map<String, Json> readPage() {
    return transport.codec.read(send().http().body(), PAGE);
  }

  private Map<String, Json> pageAfter(Map<String, Json> page) {
    String next = transport.codec.read(String.valueOf(page.get("next")), String.class);
    return next == null ? null : query("cursor", next).readPage();
  }

  private static String escape(String text) {
    return URLEncoder.encode(text, UTF_8).replace("+", "%20");
  }
}
