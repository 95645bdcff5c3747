/**
 * The internal topic that logs each webhook delivery attempt, for clients to consume. See
 * docs/guides/webhooks.md.
 */
export const WEBHOOK_ATTEMPTS_TOPIC = '__webhook_attempts'
