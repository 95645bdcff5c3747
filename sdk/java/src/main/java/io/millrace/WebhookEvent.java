package io.millrace;

import java.util.regex.Pattern;

/**
 * An event for {@link Webhooks#send}. Immutable: each setter returns a copy.
 *
 * @param tenant the customer whose endpoints receive the event
 * @param type the event type, such as {@code invoice.paid}
 * @param payload a value that Jackson can serialize, of up to 256 KiB as JSON
 * @param idempotencyKey the key with which you can repeat the call, or null
 * @param topic the topic that stores the event
 * @param id the ID that receivers get as {@code webhook-id}, or null to generate one
 */
public record WebhookEvent(
    String tenant, String type, Object payload, String idempotencyKey, String topic, String id) {
  private static final Pattern TENANT = Pattern.compile("[A-Za-z0-9_-][A-Za-z0-9._-]{0,199}");

  /**
   * An event's ID, and where the event is stored.
   *
   * @param timestamp the time of the write, in milliseconds since 1970
   */
  public record Receipt(String id, int partition, long offset, long timestamp) {}

  /**
   * Validates the event.
   *
   * @throws InvalidRequestException if the tenant, type, ID or idempotency key is invalid
   */
  public WebhookEvent {
    Arguments.require(
        tenant != null && TENANT.matcher(tenant).matches(),
        "the tenant '%s' is invalid: use up to 200 letters, digits, '.', '_' and '-', and do not start with '.'"
            .formatted(tenant));
    Arguments.require(type != null && !type.isEmpty(), "the event type must not be empty");
    Arguments.require(
        id == null || id.matches("[!-~&&[^.]]{1,255}"),
        "the event ID '%s' is invalid: use 1 to 255 printable ASCII characters, without spaces and dots"
            .formatted(id));
    Arguments.require(!"".equals(idempotencyKey), "the idempotency key must not be empty");
  }

  /** Creates an event for the topic {@code webhook-events}. */
  public static WebhookEvent of(Object tenant, String type, Object payload) {
    return new WebhookEvent(Arguments.key(tenant), type, payload, null, "webhook-events", null);
  }

  /** Sets a key with which you can repeat the call for 24 hours. Each tenant has its own keys. */
  public WebhookEvent idempotencyKey(Object key) {
    return new WebhookEvent(tenant, type, payload, Arguments.key(key), topic, id);
  }

  /** Sets the ID of the event, which is also its default idempotency key. */
  public WebhookEvent id(Object id) {
    return new WebhookEvent(tenant, type, payload, idempotencyKey, topic, Arguments.key(id));
  }

  /** Sets the topic. Default: {@code webhook-events}. */
  public WebhookEvent topic(String name) {
    return new WebhookEvent(tenant, type, payload, idempotencyKey, name, id);
  }
}
