/** The internal topic that tells of each attempt to deliver something to a webhook, for whoever reads it; see docs/guides/webhooks.md. */
export const WEBHOOK_ATTEMPTS_TOPIC = '__webhook_attempts'
