package io.millrace;

import com.fasterxml.jackson.databind.JsonNode;
import java.time.Duration;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.stream.Stream;

/**
 * The rate limits of one domain. A call that names an unknown limit throws {@link
 * NotFoundException}.
 */
public final class Limits {
  /** Whether one partition evaluates all checks of a domain, or each key has its partition. */
  public enum PartitionBy {
    DOMAIN,
    KEY
  }

  private final Transport transport;
  private final String domain;

  Limits(Transport transport, String domain) {
    this.transport = transport;
    this.domain = Objects.requireNonNullElse(domain, "default");
  }

  /** Creates a limit, or changes the given settings. The quota that keys have used still counts. */
  public void set(String name, LimitDefinition definition) {
    call("PATCH", "/v1/limits/%s", name).body(definition.values).send();
  }

  /** Like {@link #set}, but the settings that you omit return to their defaults. */
  public void replace(String name, LimitDefinition definition) {
    call("PUT", "/v1/limits/%s", name).body(definition.values).send();
  }

  /** Returns a limit with its statistics. */
  public Limit get(String name) {
    return call("GET", "/v1/limits/%s", name).read(Limit.class);
  }

  /** Returns all limits of the domain. */
  public Stream<Limit> list() {
    return call("GET", "/v1/limits").list("limits", Limit.class);
  }

  /** Deletes a limit and its recorded usage. */
  public void delete(String name) {
    call("DELETE", "/v1/limits/%s", name).send();
  }

  /**
   * Sets how the domain is partitioned. By key, all brokers share its checks, but one check cannot
   * use different keys.
   *
   * @throws ConflictException if this changes a domain that already has limits
   */
  public void partitionBy(PartitionBy unit) {
    var settings = Map.of("partition_by", Fields.toApiValue(unit));
    transport.call("PUT", "/v1/limit-domains/%s", domain).body(settings).send();
  }

  /** Raises or lowers the limit of one key. Omitted settings are kept, and so is the used quota. */
  public LimitOverride setOverride(String name, Object key, OverrideDefinition override) {
    return call("PATCH", "/v1/limits/%s/overrides/%s", name, Arguments.key(key))
        .body(override.values)
        .read(LimitOverride.class);
  }

  /** Returns the overrides of a limit, sorted by key. */
  public Stream<LimitOverride> listOverrides(String name) {
    return call("GET", "/v1/limits/%s/overrides", name).list("overrides", LimitOverride.class);
  }

  /**
   * Returns a key to the limit that other keys have.
   *
   * @throws NotFoundException if the key has no override
   */
  public void deleteOverride(String name, Object key) {
    call("DELETE", "/v1/limits/%s/overrides/%s", name, Arguments.key(key)).send();
  }

  /**
   * Uses one unit of a key's quota, if the limit allows it. A denial is a result, not an exception.
   *
   * @throws UnavailableException if no broker responded within the check timeout
   */
  public LimitResult check(String name, Object key) {
    return check(name, key, 1);
  }

  /**
   * Uses {@code cost} units of a key's quota, if the limit allows it. A cost of 0 reads the quota.
   *
   * @param key what to limit by, such as a user ID, of up to 256 characters
   * @throws UnavailableException if no broker responded within the check timeout
   */
  public LimitResult check(String name, Object key, int cost) {
    JsonNode result = resultOf(Map.of("name", name, "key", Arguments.key(key), "cost", cost));
    return Codec.API.convertValue(result, LimitResult.class);
  }

  /** Uses one unit of every limit whose {@code match} these attributes satisfy. */
  public LimitResult checkDescriptor(Map<String, ?> descriptor) {
    return checkDescriptor(descriptor, 1);
  }

  /**
   * Uses {@code cost} units of every limit whose {@code match} these attributes satisfy. If none
   * matches, the check is allowed.
   *
   * @throws UnavailableException if no broker responded within the check timeout
   */
  public LimitResult checkDescriptor(Map<String, ?> descriptor, int cost) {
    JsonNode result = resultOf(Map.of("descriptor", attributesOf(descriptor), "cost", cost));
    return Codec.API.convertValue(result, LimitResult.class);
  }

  /** Frees the slots of concurrency limits that {@link #checkDescriptor} took. */
  public void releaseDescriptor(Map<String, ?> descriptor, String lease) {
    act(Map.of("action", "release", "descriptor", attributesOf(descriptor), "lease", lease));
  }

  /** Frees the slot of a concurrency limit that {@link LimitResult#lease} identifies. */
  public void release(String name, Object key, String lease) {
    act(Map.of("action", "release", "name", name, "key", Arguments.key(key), "lease", lease));
  }

  /** Returns {@code cost} units to the quota of a key. */
  public void refund(String name, Object key, int cost) {
    act(Map.of("action", "refund", "name", name, "key", Arguments.key(key), "cost", cost));
  }

  /** Uses {@code cost} units, even if that exceeds the quota of the key. */
  public void penalty(String name, Object key, int cost) {
    act(Map.of("action", "penalty", "name", name, "key", Arguments.key(key), "cost", cost));
  }

  /** Rejects every check of a key for a duration. */
  public void block(String name, Object key, Duration duration) {
    String text = LimitDefinition.format(duration);
    act(Map.of("action", "block", "name", name, "key", Arguments.key(key), "for", text));
  }

  /** Clears the usage of a key, and any block. */
  public void reset(String name, Object key) {
    act(Map.of("action", "reset", "name", name, "key", Arguments.key(key)));
  }

  private static Map<String, String> attributesOf(Map<String, ?> descriptor) {
    Map<String, String> attributes = new LinkedHashMap<>();
    descriptor.forEach((name, value) -> attributes.put(name, Arguments.key(value)));
    return attributes;
  }

  private void act(Map<String, ?> action) {
    JsonNode result = resultOf(action);
    if (result.has("error")) {
      throw new UnavailableException(Problem.local(result.get("error").asText()));
    }
  }

  private JsonNode resultOf(Map<String, ?> check) {
    var route = transport.router.routeOfCheck(domain, Objects.toString(check.get("key"), ""));
    JsonNode result = transport.batched(route, domain, check, checks -> submit(route, checks));
    if (!result.has("allowed")) {
      String missing = "the response has no result for limit " + check.get("name");
      throw new Problem(404, "not-found", result.path("error").asText(missing)).toException();
    }
    return result;
  }

  /** An idempotency key would cost a disk write, so a check that fails over can count twice. */
  private JsonNode submit(Router.Route route, List<Object> checks) {
    // Only the response to a batch distinguishes on_error: deny from an unavailable broker.
    return call("POST", "/v1/limit-checks")
        .query("headers", "ratelimit")
        .body(checks)
        .repeat(Call.Repeat.FREELY)
        .attemptWithin(transport.checkTimeout)
        .retryFor(transport.checkTimeout)
        .singlePass()
        .routedBy(route)
        .read(JsonNode.class)
        .path("results");
  }

  private Call call(String method, String path, String... names) {
    return transport.call(method, path, names).query("domain", domain);
  }
}
