package io.millrace;

import java.util.regex.Pattern;

/**
 * An event for {@link Webhooks#send}. Immutable: each setter returns a copy.
 *
 * @param tenant the customer whose endpoints receive the event
 * @param type the event type, such as {@code invoice.paid}
 * @param payload a value that Jackson can serialize, of up to 256 KiB as JSON
 * @param idempotencyKey the application's ID of the event, or null
 * @param topic the topic that stores the event
 */
public record WebhookEvent(
    String tenant, String type, Object payload, String idempotencyKey, String topic) {
  private static final Pattern TENANT = Pattern.compile("[A-Za-z0-9][A-Za-z0-9._-]{0,199}");

  /**
   * Where an event is stored.
   *
   * @param timestamp the time of the write, in milliseconds since 1970
   */
  public record Receipt(int partition, long offset, long timestamp) {}

  /**
   * Validates the event.
   *
   * @throws InvalidRequestException if the tenant, type or idempotency key is invalid
   */
  public WebhookEvent {
    Arguments.require(
        tenant != null && TENANT.matcher(tenant).matches(),
        "the tenant '%s' is invalid: use up to 200 letters, digits, '.', '_' and '-', and start with a letter or digit"
            .formatted(tenant));
    Arguments.require(type != null && !type.isEmpty(), "the event type must not be empty");
    Arguments.require(!"".equals(idempotencyKey), "the idempotency key must not be empty");
  }

  /** Creates an event for the topic {@code webhook-events}. */
  public static WebhookEvent of(String tenant, String type, Object payload) {
    return new WebhookEvent(tenant, type, payload, null, "webhook-events");
  }

  /** Sets an ID with which you can repeat the call for 24 hours. Each tenant has its own keys. */
  public WebhookEvent idempotencyKey(String key) {
    return new WebhookEvent(tenant, type, payload, key, topic);
  }

  /** Sets the topic. Default: {@code webhook-events}. */
  public WebhookEvent topic(String name) {
    return new WebhookEvent(tenant, type, payload, idempotencyKey, name);
  }
}
