import type { WebhookAttempt } from '../../../../sdk/javascript/src/generated/paths.ts'

type Explanation = readonly [cause: string, advice: string]

const ERRORS: Readonly<Record<string, Explanation>> = {
  blocked: [
    'SSRF protection blocked the URL',
    'Use a public HTTPS address, or add its network to the broker config egress.allowed.networks.',
  ],
  dns_error: ['The host name did not resolve', 'Check the URL and its DNS record.'],
  connection_refused: ['The connection was refused', 'Check that the receiver is running on this port.'],
  timeout: ['The receiver did not respond in time', 'Raise the timeout, or lower the concurrency.'],
  tls_error: ['The TLS handshake failed', "Check the receiver's certificate, or add its CA to the webhook."],
  overloaded: ['The broker had no free connection', 'Lower the concurrency of slow webhooks.'],
  parked_full: ['The retry queue was full', 'Fix the failing records, or raise the retry queue size.'],
}

/** Returns why a webhook request failed, and what to do about it. */
export function explainFailure({
  status,
  error = '',
}: Pick<WebhookAttempt, 'status' | 'error'>): Explanation {
  if (status !== undefined) return [`The receiver returned HTTP ${status}`, adviceFor(status)]
  return ERRORS[error] ?? [`The request failed (${error})`, 'Check that the broker can reach the receiver.']
}

function adviceFor(status: number): string {
  if (status < 400) return 'Redirects are not followed. Change the URL to the final address.'
  if (status === 401 || status === 403)
    return "Check the receiver's signing secret and the webhook's headers."
  if ([404, 405, 410].includes(status)) return 'Check that the URL is correct and accepts POST requests.'
  if (status === 429) return 'Give the webhook a lower rate limit.'
  return status < 500
    ? 'Compare the record with what the receiver expects.'
    : "Check the response and the receiver's logs."
}
