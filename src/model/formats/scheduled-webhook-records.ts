/**
 * The internal topic through which schedules call webhooks. Every webhook consumes it, and each record is
 * addressed to one webhook.
 */
export const WEBHOOK_CALLS_TOPIC = '__webhook_calls'

/** The header that addresses a record to the webhook that it names. It is ignored unless a broker set it. */
export const WEBHOOK_ENDPOINT_HEADER = 'webhook-endpoint'
/** The record header that overrides the `webhook-id` of the record's delivery. */
export const WEBHOOK_ID_HEADER = 'webhook-id'
