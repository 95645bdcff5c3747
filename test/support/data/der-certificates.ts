import { createPublicKey, sign } from 'node:crypto'
import type { CertificateWithKey } from '../../../src/cli/security/certificates.ts'
import type { TlsMaterial } from './tls-material.ts'

/* Builds X.509 certificates (RFC 5280) from raw DER, including some that no library would issue. */

export const TAG = {
  integer: 2,
  bits: 3,
  octets: 4,
  oid: 6,
  utf8: 12,
  time: 24,
  sequence: 48,
  set: 49,
  dns: 0x82,
  uri: 0x86,
  ip: 0x87,
  version: 0xa0,
  extensions: 0xa3,
} as const
const COMMON_NAME = '550403'
const ALTERNATIVE_NAMES = '551d11'
const ECDSA_WITH_SHA256 = '2a8648ce3d040302'

/** Encodes one DER value of less than 64 KiB. */
export function der(tag: number, ...parts: readonly (Buffer | string)[]): Buffer {
  const content = Buffer.concat(parts.map((part) => Buffer.from(part)))
  const { length } = content
  const prefix = length < 128 ? [] : length < 256 ? [0x81] : [0x82, length >> 8]
  return Buffer.concat([Buffer.of(tag, ...prefix, length), content])
}

/** Encodes an attribute, extension or algorithm: a hexadecimal object identifier and its values. */
export function identified(oid: string, ...values: readonly Buffer[]): Buffer {
  return der(TAG.sequence, der(TAG.oid, Buffer.from(oid, 'hex')), ...values)
}

interface CertificateFields {
  /** The relative distinguished names. Default: an empty subject. */
  readonly subject?: readonly Buffer[]
  readonly alternativeNames: readonly Buffer[]
  readonly notAfter?: string
  /** Changes the encoded certificate before it is signed. */
  readonly edit?: (unsigned: Buffer) => Buffer
}

/** Issues a certificate for alice's key, signed by the test CA. */
export function issueRawCertificate(
  { authority, alice }: TlsMaterial,
  fields: CertificateFields,
): CertificateWithKey {
  const { subject = [], alternativeNames, notAfter = '21000101000000Z', edit } = fields
  const names = identified(ALTERNATIVE_NAMES, der(TAG.octets, der(TAG.sequence, ...alternativeNames)))
  const encoded = der(
    TAG.sequence,
    der(TAG.version, der(TAG.integer, Buffer.of(2))),
    der(TAG.integer, Buffer.of(1)),
    identified(ECDSA_WITH_SHA256),
    der(TAG.sequence, der(TAG.set, identified(COMMON_NAME, der(TAG.utf8, 'authority')))),
    der(TAG.sequence, der(TAG.time, '20200101000000Z'), der(TAG.time, notAfter)),
    der(TAG.sequence, ...subject),
    createPublicKey(alice.key).export({ type: 'spki', format: 'der' }),
    alternativeNames.length === 0 ? '' : der(TAG.extensions, der(TAG.sequence, names)),
  )
  const unsigned = edit?.(encoded) ?? encoded
  const signature = der(TAG.bits, Buffer.of(0), sign('sha256', unsigned, authority.key))
  const lines = der(TAG.sequence, unsigned, identified(ECDSA_WITH_SHA256), signature)
    .toString('base64')
    .match(/.{1,64}/g)!
  return {
    certificate: `-----BEGIN CERTIFICATE-----\n${lines.join('\n')}\n-----END CERTIFICATE-----\n`,
    key: alice.key,
  }
}
