package io.millrace;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.security.MessageDigest;
import java.security.NoSuchAlgorithmException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.stream.Stream;

/**
 * Webhooks, which deliver the records of topics to URLs. A call that names an unknown webhook
 * throws {@link NotFoundException}.
 */
public final class Webhooks {
  /** The longest time for which the broker waits for a receiver. */
  private static final Duration RECEIVER_TIMEOUT_MAX = Duration.ofSeconds(30);

  private record Replayed(long offsets) {}

  private record Header(String key, String value) {}

  private record Receipts(List<WebhookEvent.Receipt> records) {}

  private final Transport transport;

  Webhooks(Transport transport) {
    this.transport = transport;
  }

  /** Stores an event once, for delivery to its tenant's endpoints. Returns when it is durable. */
  public WebhookEvent.Receipt send(WebhookEvent event) {
    String value = transport.codec.writeValue("payload", event.payload()).toString();
    Call call =
        transport.call("POST", "/v1/topics/%s/records", event.topic()).withKey(keyOf(event));
    List<Header> headers = new ArrayList<>();
    headers.add(new Header("tenant", event.tenant()));
    headers.add(new Header("event-type", event.type()));
    return TraceSpan.traced(
        event.topic(),
        span -> {
          span.jobFields().forEach((name, text) -> headers.add(new Header(name, text)));
          call.body(Map.of("key", event.tenant(), "value", value, "headers", headers));
          return call.read(Receipts.class).records().get(0);
        });
  }

  /**
   * Creates or replaces a webhook. Store a generated {@link Webhook#secret}: it is returned once.
   */
  public Webhook set(String id, WebhookDefinition definition) {
    return transport.call("PUT", "/v1/webhooks/%s", id).body(definition.values).read(Webhook.class);
  }

  /** Returns a webhook with its delivery state. */
  public Webhook get(String id) {
    return transport.call("GET", "/v1/webhooks/%s", id).read(Webhook.class);
  }

  /** Returns the webhooks that you may describe, sorted by name. */
  public Stream<Webhook> list() {
    return transport.call("GET", "/v1/webhooks").list("webhooks", Webhook.class);
  }

  /** Returns the webhooks of a tenant, sorted by name. */
  public Stream<Webhook> list(String tenant) {
    Arguments.require(tenant != null, "the tenant must not be null");
    return transport
        .call("GET", "/v1/webhooks")
        .query("tenant", tenant)
        .list("webhooks", Webhook.class);
  }

  /** Deletes a webhook and discards its pending retries. */
  public void delete(String id) {
    transport.call("DELETE", "/v1/webhooks/%s", id).send();
  }

  /** Stops deliveries until you resume the webhook. New records wait in their topics. */
  public Webhook pause(String id) {
    return transport.call("POST", "/v1/webhooks/%s/pause", id).read(Webhook.class);
  }

  /** Continues the deliveries of a paused or disabled webhook where they stopped. */
  public Webhook resume(String id) {
    return transport.call("POST", "/v1/webhooks/%s/resume", id).read(Webhook.class);
  }

  /**
   * Sends one signed sample event to the receiver. A failed delivery is a result, not an exception.
   */
  public Webhook.TestResult test(String id) {
    return transport
        .call("POST", "/v1/webhooks/%s/test", id)
        .body(Map.of())
        .repeat(Call.Repeat.NEVER)
        .longPoll(RECEIVER_TIMEOUT_MAX)
        .read(Webhook.TestResult.class);
  }

  /** Returns the delivery attempts of a webhook, newest first. */
  public Stream<Webhook.Attempt> attempts(String id) {
    return transport
        .call("GET", "/v1/webhooks/%s/attempts", id)
        .list("attempts", Webhook.Attempt.class);
  }

  /** Delivers records again, and returns the number of selected offsets. */
  public long replay(String id, Replay selection) {
    return transport
        .call("POST", "/v1/webhooks/%s/replay", id)
        .body(selection.values)
        .read(Replayed.class)
        .offsets();
  }

  /** Returns the delivery attempts of all webhooks of a tenant, newest first. */
  public Stream<Webhook.Attempt> tenantAttempts(String tenant) {
    return tenantAttempts(tenant, null);
  }

  /** Returns a tenant's delivery attempts that have a state, such as {@code failed}. */
  public Stream<Webhook.Attempt> tenantAttempts(String tenant, String state) {
    return transport
        .call("GET", "/v1/tenants/%s/attempts", tenant)
        .query("state", state)
        .list("attempts", Webhook.Attempt.class);
  }

  /** Returns the delivery attempts of a tenant's event with this ID, newest first. */
  public Stream<Webhook.Attempt> eventAttempts(String tenant, String eventId) {
    return transport
        .call("GET", "/v1/tenants/%s/attempts", tenant)
        .query("message", eventId)
        .list("attempts", Webhook.Attempt.class);
  }

  /** Creates a link to a tenant's portal that is valid for an hour. */
  public PortalLink createPortalLink(String tenant) {
    return createPortalLink(tenant, PortalLinkOptions.defaults());
  }

  /** Creates a short-lived link to a tenant's portal. */
  public PortalLink createPortalLink(String tenant, PortalLinkOptions options) {
    return transport
        .call("POST", "/v1/tenants/%s/portal-links", tenant)
        .body(options.values)
        .repeat(Call.Repeat.FREELY)
        .read(PortalLink.class);
  }

  /** Revokes one portal link of a tenant. */
  public void revokePortalLink(String tenant, String id) {
    transport.call("DELETE", "/v1/tenants/%s/portal-links/%s", tenant, id).send();
  }

  /** Revokes all portal links of a tenant. */
  public void revokePortalLinks(String tenant) {
    transport.call("DELETE", "/v1/tenants/%s/portal-links", tenant).send();
  }

  /** Returns the Idempotency-Key header for the application's key, as all SDKs compute it. */
  private static String keyOf(WebhookEvent event) {
    if (event.idempotencyKey() == null) {
      return null;
    }
    byte[] scoped = (event.tenant() + "\n" + event.idempotencyKey()).getBytes(UTF_8);
    try {
      return "event:"
          + HexFormat.of().formatHex(MessageDigest.getInstance("SHA-256").digest(scoped));
    } catch (NoSuchAlgorithmException impossible) {
      throw new IllegalStateException(impossible);
    }
  }
}
