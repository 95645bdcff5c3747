import { createPrivateKey, type webcrypto, X509Certificate } from 'node:crypto'
import { Set as AsnSet, BitString, Integer, OctetString, Sequence, Utf8String } from 'asn1js'
import {
  AttributeTypeAndValue,
  AuthorityKeyIdentifier,
  BasicConstraints,
  Certificate,
  CryptoEngine,
  Extension,
  ExtKeyUsage,
  GeneralName,
  GeneralNames,
  RelativeDistinguishedNames,
  Time,
  TimeType,
} from 'pkijs'
import { parseIpAddress } from '../../base/ip-network.ts'

/** The X.509 certificate and private key of a server, client or CA, both in PEM format. */
export interface CertificateWithKey {
  /** The certificate, followed by any intermediate CA certificates. */
  readonly certificate: string
  /** The private key in unencrypted PKCS #8 format. */
  readonly key: string
}

export interface CertificateSpec {
  /** The subject's common name (CN). In a client certificate, this is the user name. */
  readonly name: string
  readonly organization?: string
  /** A server's DNS names and IP addresses, stored as subject alternative names. */
  readonly hosts?: readonly string[]
  readonly notBefore: Date
  readonly notAfter: Date
}

const ALGORITHM = { name: 'ECDSA', namedCurve: 'P-256' }
const HASH = 'SHA-256'
const SERIAL_BYTES = 16
const PEM_LINE_LENGTH = 64
/** Object identifiers of X.509 attributes and extensions (RFC 5280, section 4.2 and appendix A). */
const OID = {
  commonName: '2.5.4.3',
  organization: '2.5.4.10',
  subjectKey: '2.5.29.14',
  keyUsage: '2.5.29.15',
  alternativeNames: '2.5.29.17',
  basicConstraints: '2.5.29.19',
  authorityKey: '2.5.29.35',
  extendedKeyUsage: '2.5.29.37',
  serverAuthentication: '1.3.6.1.5.5.7.3.1',
  clientAuthentication: '1.3.6.1.5.5.7.3.2',
} as const
/** X.509 key usage bits of a CA: keyCertSign and cRLSign. */
const CA_KEY_USAGE = 0b0000_0110
/** X.509 key usage bit of a leaf certificate: digitalSignature, for TLS handshakes. */
const LEAF_KEY_USAGE = 0b1000_0000
/** ASN.1 tags of the X.509 GeneralName types. */
const DNS_NAME = 2
const IP_ADDRESS = 7

const { crypto } = globalThis
const engine = new CryptoEngine({ name: 'node', crypto })

/** Creates a self-signed CA whose key can sign only certificates and revocation lists. */
export async function createCertificateAuthority(spec: CertificateSpec): Promise<CertificateWithKey> {
  return await issueCertificate(null, spec)
}

/**
 * Issues a certificate signed by `authority`. It is valid for both server and client authentication, because
 * brokers connect to each other in both roles. If `authority` is null, issues a self-signed CA certificate.
 */
export async function issueCertificate(
  authority: CertificateWithKey | null,
  spec: CertificateSpec,
): Promise<CertificateWithKey> {
  const keys = await crypto.subtle.generateKey(ALGORITHM, true, ['sign', 'verify'])
  const certificate = new Certificate()
  certificate.version = 2
  certificate.serialNumber = randomSerialNumber()
  certificate.subject = encodeSubject(spec)
  certificate.notBefore = encodeTime(spec.notBefore)
  certificate.notAfter = encodeTime(spec.notAfter)
  await certificate.subjectPublicKeyInfo.importKey(keys.publicKey, engine)
  const issuer =
    authority === null ? certificate : Certificate.fromBER(new X509Certificate(authority.certificate).raw)
  certificate.issuer = issuer.subject
  certificate.extensions = [
    ...(authority === null ? authorityExtensions() : leafExtensions(spec.hosts ?? [])),
    extension(OID.subjectKey, false, new OctetString({ valueHex: await keyIdentifier(certificate) })),
    extension(
      OID.authorityKey,
      false,
      new AuthorityKeyIdentifier({
        keyIdentifier: new OctetString({ valueHex: await keyIdentifier(issuer) }),
      }).toSchema(),
    ),
  ]
  await certificate.sign(
    authority === null ? keys.privateKey : await importSigningKey(authority),
    HASH,
    engine,
  )
  return {
    certificate: encodePem('CERTIFICATE', certificate.toSchema(true).toBER()),
    key: encodePem('PRIVATE KEY', await crypto.subtle.exportKey('pkcs8', keys.privateKey)),
  }
}

function authorityExtensions(): Extension[] {
  return [
    extension(OID.basicConstraints, true, new BasicConstraints({ cA: true }).toSchema()),
    extension(OID.keyUsage, true, usageBits(CA_KEY_USAGE)),
  ]
}

function leafExtensions(hosts: readonly string[]): Extension[] {
  const keyPurposes = [OID.serverAuthentication, OID.clientAuthentication]
  const extensions = [
    extension(OID.basicConstraints, true, new BasicConstraints().toSchema()),
    extension(OID.keyUsage, true, usageBits(LEAF_KEY_USAGE)),
    extension(OID.extendedKeyUsage, false, new ExtKeyUsage({ keyPurposes }).toSchema()),
  ]
  if (hosts.length === 0) return extensions
  const names = new GeneralNames({ names: hosts.map(generalName) })
  return [...extensions, extension(OID.alternativeNames, false, names.toSchema())]
}

function extension(extnID: string, critical: boolean, content: { toBER(): ArrayBuffer }): Extension {
  return new Extension({ extnID, critical, extnValue: content.toBER() })
}

function usageBits(bits: number): BitString {
  return new BitString({ valueHex: new Uint8Array([bits]).buffer, unusedBits: Math.clz32(bits & -bits) ^ 31 })
}

/**
 * Encodes a subject name with one ASN.1 SET per attribute, as is conventional. By default, pkijs would put
 * all attributes into one SET.
 */
function encodeSubject({ name, organization }: CertificateSpec): RelativeDistinguishedNames {
  const sets = [attribute(OID.commonName, name)]
  if (organization !== undefined) sets.push(attribute(OID.organization, organization))
  return RelativeDistinguishedNames.fromBER(new Sequence({ value: sets }).toBER())
}

function attribute(type: string, text: string): AsnSet {
  const value = new Utf8String({ value: text })
  return new AsnSet({ value: [new AttributeTypeAndValue({ type, value }).toSchema()] })
}

function generalName(host: string): GeneralName {
  const address = parseIpAddress(host)
  if (address === null) return new GeneralName({ type: DNS_NAME, value: host })
  const value = new OctetString({ valueHex: new Uint8Array(address).buffer })
  return new GeneralName({ type: IP_ADDRESS, value })
}

/**
 * Encodes a validity time. Dates from 2050 on need GeneralizedTime, which has a four-digit year (RFC 5280,
 * section 4.1.2.5).
 */
function encodeTime(value: Date): Time {
  return new Time({
    type: value.getUTCFullYear() < 2050 ? TimeType.UTCTime : TimeType.GeneralizedTime,
    value,
  })
}

/** Returns a random positive serial number that is long enough to be unique. */
function randomSerialNumber(): Integer {
  const bytes = crypto.getRandomValues(new Uint8Array(SERIAL_BYTES))
  bytes[0] = (bytes[0]! & 0x7f) | 0x40
  return new Integer({ valueHex: bytes.buffer })
}

/**
 * Returns the SHA-1 identifier of a certificate's public key, which links certificates to their issuer (RFC
 * 5280, section 4.2.1.2, method 1).
 */
async function keyIdentifier(certificate: Certificate): Promise<ArrayBuffer> {
  const { subjectPublicKey } = certificate.subjectPublicKeyInfo
  return await crypto.subtle.digest('SHA-1', subjectPublicKey.valueBlock.valueHexView)
}

async function importSigningKey({ key }: CertificateWithKey): Promise<webcrypto.CryptoKey> {
  const der = createPrivateKey(key).export({ format: 'der', type: 'pkcs8' })
  return await crypto.subtle.importKey('pkcs8', der, ALGORITHM, false, ['sign'])
}

function encodePem(label: string, der: ArrayBuffer): string {
  const lines = Buffer.from(der)
    .toString('base64')
    .match(new RegExp(`.{1,${PEM_LINE_LENGTH}}`, 'g'))!
  return [`-----BEGIN ${label}-----`, ...lines, `-----END ${label}-----`, ''].join('\n')
}
