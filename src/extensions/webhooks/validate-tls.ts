import { createPrivateKey, X509Certificate } from 'node:crypto'
import type { TlsIdentity } from '../../base/http-sender.ts'

/**
 * Returns a message for the first error in a webhook's client certificate, key or CA, or null if they are
 * valid.
 */
export function validateWebhookTls(tls: TlsIdentity = {}): string | null {
  for (const [name, pem] of Object.entries(tls))
    if (!pem.includes('-----BEGIN '))
      return `the webhook's tls.${name} must be PEM text that starts with -----BEGIN`
  if ((tls.certificate === undefined) !== (tls.key === undefined))
    return tls.key === undefined
      ? "the webhook's tls.key is missing: tls.certificate requires its private key"
      : "the webhook's tls.certificate is missing: tls.key requires its certificate"
  if (tls.ca !== undefined && parseCertificate(tls.ca) === null)
    return "the webhook's tls.ca does not contain a valid PEM certificate"
  if (tls.certificate === undefined) return null
  const certificate = parseCertificate(tls.certificate)
  if (certificate === null) return "the webhook's tls.certificate does not contain a valid PEM certificate"
  return isKeyOf(certificate, tls.key!)
    ? null
    : "the webhook's tls.key does not match tls.certificate, or is not a valid unencrypted private key"
}

/** Returns the first certificate in PEM text, or null if it cannot be parsed. */
function parseCertificate(pem: string): X509Certificate | null {
  try {
    return new X509Certificate(pem)
  } catch {
    return null
  }
}

function isKeyOf(certificate: X509Certificate, pem: string): boolean {
  try {
    return certificate.checkPrivateKey(createPrivateKey(pem))
  } catch {
    return false
  }
}
