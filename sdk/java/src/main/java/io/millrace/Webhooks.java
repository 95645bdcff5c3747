package io.millrace;

import java.time.Duration;
import java.util.Map;
import java.util.UUID;
import java.util.stream.Stream;

/**
 * Webhooks, which deliver the records of topics to URLs. A call that names an unknown webhook
 * throws {@link NotFoundException}.
 */
public final class Webhooks {
  /** The longest time for which the broker waits for a receiver. */
  private static final Duration RECEIVER_TIMEOUT_MAX = Duration.ofSeconds(30);

  private record Replayed(long offsets) {}

  private final Transport transport;

  Webhooks(Transport transport) {
    this.transport = transport;
  }

  /** Stores an event once, for delivery to its tenant's endpoints. Returns when it is durable. */
  public WebhookEvent.Receipt send(WebhookEvent event) {
    String value = transport.codec.writeEventPayload(event.payload());
    String id = idOf(event);
    String key = event.idempotencyKey() == null ? event.id() : event.idempotencyKey();
    return TraceSpan.traced(
        event.topic(),
        span -> {
          var record =
              NewRecord.of(value)
                  .key(event.tenant())
                  .header("tenant", event.tenant())
                  .header("event-type", event.type())
                  .header("webhook-id", id);
          for (var field : span.jobFields().entrySet()) {
            record = record.header(field.getKey(), field.getValue());
          }
          String header = Arguments.keyHeader("event", event.tenant(), key);
          var stored = new Records(transport).write(event.topic(), record, header);
          return new WebhookEvent.Receipt(
              id, stored.partition(), stored.offset(), stored.timestamp());
        });
  }

  /**
   * Creates a webhook, or changes the given settings. Store a generated {@link Webhook#secret}: it
   * is returned once.
   */
  public Webhook set(String id, WebhookDefinition definition) {
    return transport
        .call("PATCH", "/v1/webhooks/%s", id)
        .body(definition.values)
        .read(Webhook.class);
  }

  /** Like {@link #set}, but the settings that you omit return to their defaults. */
  public Webhook replace(String id, WebhookDefinition definition) {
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
  public Stream<Webhook> list(Object tenant) {
    return transport
        .call("GET", "/v1/webhooks")
        .query("tenant", Arguments.key(tenant))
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
  public Stream<Webhook.Attempt> tenantAttempts(Object tenant) {
    return transport
        .call("GET", "/v1/tenants/%s/attempts", Arguments.key(tenant))
        .list("attempts", Webhook.Attempt.class);
  }

  /** Returns a tenant's delivery attempts that have a state, such as {@code failed}. */
  public Stream<Webhook.Attempt> tenantAttempts(Object tenant, String state) {
    return transport
        .call("GET", "/v1/tenants/%s/attempts", Arguments.key(tenant))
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
  public PortalLink createPortalLink(Object tenant) {
    return createPortalLink(tenant, PortalLinkOptions.defaults());
  }

  /** Creates a short-lived link to a tenant's portal. */
  public PortalLink createPortalLink(Object tenant, PortalLinkOptions options) {
    return transport
        .call("POST", "/v1/tenants/%s/portal-links", Arguments.key(tenant))
        .body(options.values)
        .repeat(Call.Repeat.FREELY)
        .read(PortalLink.class);
  }

  /** Revokes one portal link of a tenant. */
  public void revokePortalLink(Object tenant, String id) {
    transport.call("DELETE", "/v1/tenants/%s/portal-links/%s", Arguments.key(tenant), id).send();
  }

  /** Revokes all portal links of a tenant. */
  public void revokePortalLinks(Object tenant) {
    transport.call("DELETE", "/v1/tenants/%s/portal-links", Arguments.key(tenant)).send();
  }

  /** A repeated idempotency key gives the same default ID. */
  private static String idOf(WebhookEvent event) {
    if (event.id() != null) {
      return event.id();
    }
    Object key = event.idempotencyKey() == null ? UUID.randomUUID() : event.idempotencyKey();
    return "msg_" + Arguments.digest(event.tenant(), key).substring(0, 32);
  }
}
