import type { WebhookAttempt } from '../../../sdk/javascript/src/generated/paths.ts'

/** The reader of a text. A customer uses the portal, and knows nothing about the broker or its records. */
export type Audience = 'operator' | 'customer'

type Explanation = readonly [cause: string, advice: string]

const ERRORS: Readonly<Record<string, Explanation>> = {
  blocked: [
    'SSRF protection blocked the URL',
    "Use a public HTTPS address, or add its network to the broker config egress.allowed.networks (for a tenant's own endpoint, egress.tenant.allowed.networks).",
  ],
  dns_error: ['The host name did not resolve', 'Check the URL and its DNS record.'],
  connection_refused: ['The connection was refused', 'Check that the receiver is running on this port.'],
  connection_reset: ['The connection closed without a response', "Check the receiver's logs."],
  timeout: ['The receiver did not respond in time', 'Raise the timeout, or lower the concurrency.'],
  tls_error: ['The TLS handshake failed', "Check the receiver's certificate, or add its CA to the webhook."],
  overloaded: ['The broker had no free connection', 'Lower the concurrency of slow webhooks.'],
  expired: ["The record outlasted its topic's retention", 'Fix the receiver, then redrive the dead letters.'],
  parked_full: ['The retry queue was full', 'Fix the failing records, or raise the retry queue size.'],
}

const CUSTOMER_ERRORS: Readonly<Record<string, Explanation>> = {
  ...ERRORS,
  blocked: ['The address is not allowed', 'Use a public HTTPS address on port 443.'],
  timeout: ['The receiver did not respond in time', 'Respond first, and process the event afterwards.'],
  tls_error: ['The TLS handshake failed', 'Use a valid certificate from a public authority.'],
  overloaded: ['The request was not sent', 'The sender was busy. Your receiver needs no change.'],
  expired: ['The message waited for too long', 'Fix the receiver, then replay the failures.'],
  parked_full: ['Too many messages were waiting for a retry', 'Fix the receiver, then replay the failures.'],
}

/** Returns why a webhook request failed, and what to do about it. */
export function explainFailure(
  { status, error = '' }: Pick<WebhookAttempt, 'status' | 'error'>,
  audience: Audience,
): Explanation {
  if (status !== undefined) return [`The receiver returned HTTP ${status}`, adviceFor(status, audience)]
  const known = (audience === 'operator' ? ERRORS : CUSTOMER_ERRORS)[error]
  const source = audience === 'operator' ? 'the broker' : 'the internet'
  return known ?? [`The request failed (${error})`, `Check that the receiver is reachable from ${source}.`]
}

function adviceFor(status: number, audience: Audience): string {
  const isOperator = audience === 'operator'
  if (status < 400) return 'Redirects are not followed. Change the URL to the final address.'
  if (status === 401 || status === 403)
    return `Check the receiver's signing secret${isOperator ? " and the webhook's headers" : ''}.`
  if ([404, 405, 410].includes(status)) return 'Check that the URL is correct and accepts POST requests.'
  if (status === 429)
    return isOperator ? 'Give the webhook a lower rate limit.' : "Raise the receiver's rate limit."
  return status < 500
    ? 'Compare the request with what the receiver expects.'
    : "Check the response and the receiver's logs."
}

/** Returns whether a history entry is a delivery attempt that did not succeed. */
export function isFailure({ type, state }: Pick<WebhookAttempt, 'type' | 'state'>): boolean {
  return type === 'attempt' && state !== 'delivered'
}
