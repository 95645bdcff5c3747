import { createPrivateKey, X509Certificate } from 'node:crypto'
import { readFile, stat } from 'node:fs/promises'
import { createSecureContext, getCiphers, type SecureContextOptions, type SecureVersion } from 'node:tls'
import { TlsError, type TlsOptions } from './tls-options.ts'

/** The certificates and keys of one listener as they were read at one time, and what its connections are made with. */
export interface Stores {
  readonly context: SecureContextOptions
  /** The chain that is shown to clients, its own certificate first. Empty where it is not known: of PKCS12. */
  readonly chain: readonly X509Certificate[]
  /** The certificates of the authorities whose clients are trusted. */
  readonly trusted: readonly X509Certificate[]
}

const CERTIFICATE =
  /-----BEGIN (?:TRUSTED |X509 )?CERTIFICATE-----[^-]+-----END (?:TRUSTED |X509 )?CERTIFICATE-----/g
/** A file with all authorities that browsers trust has 200 KB. */
const FILE_BYTES_MAX = 4 * 1024 * 1024
const PEM_START = '-----BEGIN '
const JKS_START = 0xfeedfeed
const DER_SEQUENCE = 0x30
/** Of equal strength for all who ask, AES-128 costs a fifth less. The rest is what Node takes by itself. */
const SUITES = [
  'TLS_AES_128_GCM_SHA256',
  'TLS_AES_256_GCM_SHA384',
  'TLS_CHACHA20_POLY1305_SHA256',
  'ECDHE-ECDSA-AES128-GCM-SHA256',
  'ECDHE-RSA-AES128-GCM-SHA256',
  'ECDHE-ECDSA-AES256-GCM-SHA384',
  'ECDHE-RSA-AES256-GCM-SHA384',
  'ECDHE-ECDSA-CHACHA20-POLY1305',
  'ECDHE-RSA-CHACHA20-POLY1305',
]
const VERSIONS: readonly string[] = ['TLSv1.2', 'TLSv1.3']

/** Reads all that the options name. @throws TlsError */
export async function readStores(options: TlsOptions): Promise<Stores> {
  const trusted = await trustedCertificates(options)
  const { chain, ...own } = await ownCertificate(options)
  if (options.get('ssl.client.auth') !== 'none') {
    if (trusted.length === 0)
      throw new TlsError(
        'ssl.client.auth: set ssl.truststore.location to the CA certificates that sign client certificates',
      )
    // Node would trust all authorities that are in there.
    if (own.pfx !== undefined)
      throw new TlsError(
        `ssl.keystore.location: ssl.client.auth requires a PEM keystore; convert the PKCS12 file with: ${toPem('KEYSTORE')}`,
      )
  }
  const context: SecureContextOptions = {
    ...own,
    ca: trusted.map((certificate) => certificate.toString()),
    ...versionsOf(options.get('ssl.enabled.protocols')),
    ciphers: suitesOf(options.get('ssl.cipher.suites')),
    honorCipherOrder: true,
  }
  return { context, chain, trusted }
}

/** Why a listener could not use what the options name, as it is now; null: it could. */
export async function storesFault(options: TlsOptions): Promise<string | null> {
  try {
    const { context } = await readStores(options)
    // Of PKCS12 only OpenSSL knows whether the password is right.
    createSecureContext(context)
    return null
  } catch (error) {
    const { message } = error as Error
    return error instanceof TlsError ? message : `ssl.keystore.location: ${message}`
  }
}

interface OwnCertificate extends Pick<SecureContextOptions, 'pfx' | 'cert' | 'key' | 'passphrase'> {
  readonly chain: readonly X509Certificate[]
}

async function ownCertificate(options: TlsOptions): Promise<OwnCertificate> {
  const inlineKey = options.get('ssl.keystore.key')
  const location = options.get('ssl.keystore.location')
  const password = options.get('ssl.key.password') ?? undefined
  if (inlineKey !== null) {
    const chain = options.get('ssl.keystore.certificate.chain')
    if (chain === null)
      throw new TlsError(
        'ssl.keystore.key: the matching certificate is missing; set ssl.keystore.certificate.chain',
      )
    return pemPair(inlineKey, chain, password, 'ssl.keystore.key')
  }
  if (location === null)
    throw new TlsError(
      'ssl.keystore.location: not set, but a TLS listener requires a private key and a certificate',
    )
  const bytes = await read('ssl.keystore.location', location)
  const text = pemOf(bytes)
  if (text !== null) return pemPair(text, text, password, `ssl.keystore.location: ${location}`)
  if (bytes[0] !== DER_SEQUENCE) throw unreadable('ssl.keystore.location', location, bytes, 'KEYSTORE')
  return { pfx: bytes, passphrase: options.get('ssl.keystore.password') ?? password ?? '', chain: [] }
}

/** The key and its certificate, which must fit: half a change on the disk is none. */
function pemPair(
  keyText: string,
  chainText: string,
  password: string | undefined,
  source: string,
): OwnCertificate {
  const chain = certificatesOf(chainText, source)
  const [certificate] = chain
  if (certificate === undefined) throw new TlsError(`${source}: no certificate found`)
  let key: ReturnType<typeof createPrivateKey>
  try {
    key = createPrivateKey({ key: keyText, passphrase: password })
  } catch {
    if (password === undefined && keyText.includes('ENCRYPTED'))
      throw new TlsError(`${source}: the private key is encrypted, but ssl.key.password is not set`)
    throw new TlsError(`${source}: no valid private key found, or ssl.key.password is wrong`)
  }
  if (!certificate.checkPrivateKey(key))
    throw new TlsError(`${source}: the private key does not match the first certificate`)
  const cert = chain.map(String).join('')
  return { cert, key: key.export({ format: 'pem', type: 'pkcs8' }), chain }
}

async function trustedCertificates(options: TlsOptions): Promise<readonly X509Certificate[]> {
  const inline = options.get('ssl.truststore.certificates')
  if (inline !== null) return someCertificates(inline, 'ssl.truststore.certificates')
  const location = options.get('ssl.truststore.location')
  if (location === null) return []
  const bytes = await read('ssl.truststore.location', location)
  const text = pemOf(bytes)
  if (text === null) throw unreadable('ssl.truststore.location', location, bytes, 'TRUSTSTORE')
  return someCertificates(text, `ssl.truststore.location: ${location}`)
}

function someCertificates(text: string, source: string): readonly X509Certificate[] {
  const certificates = certificatesOf(text, source)
  if (certificates.length === 0) throw new TlsError(`${source}: no certificate found`)
  return certificates
}

function certificatesOf(text: string, source: string): X509Certificate[] {
  try {
    return (text.match(CERTIFICATE) ?? []).map((pem) => new X509Certificate(pem))
  } catch {
    throw new TlsError(`${source}: contains an invalid certificate`)
  }
}

/** The content of a file. Nothing else is read: a device may never end, and would be read again and again. */
async function read(option: string, path: string): Promise<Buffer> {
  try {
    const found = await stat(path)
    if (!found.isFile() || found.size > FILE_BYTES_MAX)
      throw new Error(`${path} must be a regular file of at most ${FILE_BYTES_MAX} bytes`)
    return await readFile(path)
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    throw new TlsError(`${option}: ${code === 'ENOENT' ? `file not found: ${path}` : message}`)
  }
}

function pemOf(bytes: Buffer): string | null {
  const text = bytes.toString('latin1')
  return text.includes(PEM_START) ? text : null
}

/** Names the command that makes PEM of what Node does not read. */
function unreadable(option: string, path: string, bytes: Buffer, name: 'KEYSTORE' | 'TRUSTSTORE'): TlsError {
  if (bytes.length >= 4 && bytes.readUInt32BE(0) === JKS_START)
    return new TlsError(
      `${option}: ${path} is a JKS store, which is not supported; convert it with: keytool -importkeystore -srckeystore ${path} -destkeystore store.p12 -deststoretype PKCS12, then ${toPem(name)}`,
    )
  if (bytes[0] === DER_SEQUENCE)
    return new TlsError(
      `${option}: ${path} is a PKCS12 store, but PEM is required; convert it with: ${toPem(name)}`,
    )
  return new TlsError(`${option}: ${path} is neither PEM nor PKCS12`)
}

function toPem(name: 'KEYSTORE' | 'TRUSTSTORE'): string {
  return name === 'KEYSTORE'
    ? 'openssl pkcs12 -in store.p12 -nodes -out keystore.pem'
    : 'openssl pkcs12 -in store.p12 -nokeys -out truststore.pem'
}

function versionsOf(names: readonly string[]): { minVersion: SecureVersion; maxVersion: SecureVersion } {
  const known = VERSIONS.filter((version) => names.includes(version))
  const stranger = names.find((name) => !VERSIONS.includes(name))
  if (known.length === 0 || stranger !== undefined)
    throw new TlsError(
      `ssl.enabled.protocols: ${stranger === undefined ? 'the list is empty' : `${stranger} is not supported`}; use ${VERSIONS.join(' or ')}`,
    )
  return { minVersion: known[0] as SecureVersion, maxVersion: known.at(-1) as SecureVersion }
}

function suitesOf(names: readonly string[]): string {
  if (names.length === 0) return SUITES.join(':')
  const known = new Set(getCiphers())
  return names
    .map((name) => {
      const suite = opensslName(name)
      if (known.has(suite.toLowerCase())) return suite
      throw new TlsError(`ssl.cipher.suites: unsupported cipher suite ${name}`)
    })
    .join(':')
}

/** The name that OpenSSL has for a suite of TLS 1.2 in Java: TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 is ECDHE-RSA-AES128-GCM-SHA256. */
function opensslName(name: string): string {
  const match = /^TLS_(\w+)_WITH_(\w+)$/.exec(name)
  if (match === null) return name
  const exchange = match[1] === 'RSA' ? '' : `${match[1]!.replaceAll('_', '-')}-`
  const cipher = match[2]!
    .replace(/^AES_(\d+)_/, 'AES$1_')
    .replace('_CBC', '')
    .replace('POLY1305_SHA256', 'POLY1305')
  return exchange + cipher.replaceAll('_', '-')
}
