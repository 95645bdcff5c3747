import { createPrivateKey, X509Certificate } from 'node:crypto'
import { readFile, stat } from 'node:fs/promises'
import { Socket } from 'node:net'
import {
  createSecureContext,
  getCiphers,
  type SecureContextOptions,
  type SecureVersion,
  TLSSocket,
} from 'node:tls'
import { tryOrNull } from '../../base/errors.ts'
import { DER_SEQUENCE, decodePem, isJks, withPemLineBreaks } from '../../base/pem.ts'
import { TlsError, type TlsOptions, type TruststoreOptions } from './tls-options.ts'

/** The loaded keystore and truststore of a listener, with the options for its TLS context. */
export interface TlsStores {
  readonly context: SecureContextOptions
  /**
   * The certificate chain presented to clients, leaf first. Empty for a PKCS12 keystore: see `withLeafCertificate`.
   */
  readonly chain: readonly X509Certificate[]
  /** The CA certificates used to verify client certificates. */
  readonly trusted: readonly X509Certificate[]
}

const CERTIFICATE =
  /-----BEGIN (?:TRUSTED |X509 )?CERTIFICATE-----[^-]+-----END (?:TRUSTED |X509 )?CERTIFICATE-----/g
/**
 * The maximum size of a keystore or truststore. For comparison, a bundle of all CAs that browsers trust has
 * 200 KB.
 */
const FILE_BYTES_MAX = 4 * 1024 * 1024
/**
 * The default cipher suites, in order of preference. AES-128 is first because it is as strong in practice and
 * costs a fifth less. The rest follow Node's defaults.
 */
const DEFAULT_CIPHER_SUITES = [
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

/**
 * Loads the keystore and truststore named in a listener's `ssl.*` configs.
 * @throws TlsError if a file or config is invalid
 */
export async function loadTlsStores(options: TlsOptions): Promise<TlsStores> {
  const trusted = await loadTruststore(options)
  const { chain, ...keystore } = await loadKeystore(options)
  if (options.get('ssl.client.auth') !== 'none') {
    if (trusted.length === 0)
      throw new TlsError(
        'ssl.client.auth: set ssl.truststore.location to the CA certificates that sign client certificates',
      )
    // Node would trust every CA certificate in the PKCS12 keystore.
    if (keystore.pfx !== undefined)
      throw new TlsError(
        `ssl.keystore.location: ssl.client.auth requires a PEM keystore; convert the PKCS12 file with: ${pemConversionCommand('KEYSTORE')}`,
      )
  }
  const context: SecureContextOptions = {
    ...keystore,
    ca: trusted.map((certificate) => certificate.toString()),
    ...versionRange(options.get('ssl.enabled.protocols')),
    ciphers: cipherList(options.get('ssl.cipher.suites')),
    honorCipherOrder: true,
  }
  return { context, chain, trusted }
}

/**
 * Tries to load the configured keystore and truststore. Resolves to an error message, or to null if a
 * listener could use them.
 */
export async function validateTlsStores(options: TlsOptions): Promise<string | null> {
  try {
    const { context } = await loadTlsStores(options)
    // Only OpenSSL can verify the password of a PKCS12 keystore.
    createSecureContext(context)
    return null
  } catch (error) {
    const { message } = error as Error
    return error instanceof TlsError ? message : `ssl.keystore.location: ${message}`
  }
}

interface Keystore extends Pick<SecureContextOptions, 'pfx' | 'cert' | 'key' | 'passphrase'> {
  readonly chain: readonly X509Certificate[]
}

async function loadKeystore(options: TlsOptions): Promise<Keystore> {
  const inlineKey = options.get('ssl.keystore.key')
  const location = options.get('ssl.keystore.location')
  const password = options.get('ssl.key.password') ?? undefined
  if (inlineKey !== null) {
    const chain = options.get('ssl.keystore.certificate.chain')
    if (chain === null)
      throw new TlsError(
        'ssl.keystore.key: the matching certificate is missing; set ssl.keystore.certificate.chain',
      )
    return parsePemKeystore(inlineKey, chain, password, 'ssl.keystore.key')
  }
  if (location === null)
    throw new TlsError(
      'ssl.keystore.location: not set, but a TLS listener requires a private key and a certificate',
    )
  const bytes = await readStoreFile('ssl.keystore.location', location)
  const text = decodePem(bytes, location, (message) => new TlsError(`ssl.keystore.location: ${message}`))
  if (text !== null) return parsePemKeystore(text, text, password, `ssl.keystore.location: ${location}`)
  if (bytes[0] !== DER_SEQUENCE)
    throw unsupportedFormatError('ssl.keystore.location', location, bytes, 'KEYSTORE')
  return { pfx: bytes, passphrase: options.get('ssl.keystore.password') ?? password ?? '', chain: [] }
}

/**
 * Adds the leaf certificate of a PKCS12 keystore. Decrypting the keystore blocks the event loop, so call this only for
 * stores that have changed.
 */
export function withLeafCertificate(stores: TlsStores): TlsStores {
  if (stores.chain.length > 0) return stores
  // Node.js has no PKCS12 parser, but an unconnected TLS socket returns its own certificate.
  const socket = new TLSSocket(new Socket(), { secureContext: createSecureContext(stores.context) })
  const leaf = socket.getX509Certificate()
  socket.destroy()
  return { ...stores, chain: leaf === undefined ? [] : [leaf] }
}

/**
 * Parses a PEM private key and certificate chain. They must match, so that a partially written update is
 * never used.
 */
function parsePemKeystore(
  keyText: string,
  chainText: string,
  password: string | undefined,
  source: string,
): Keystore {
  const chain = parseCertificates(chainText, source)
  const key = tryOrNull(() => createPrivateKey({ key: withPemLineBreaks(keyText), passphrase: password }))
  if (key === null) {
    if (password === undefined && keyText.includes('ENCRYPTED'))
      throw new TlsError(`${source}: the private key is encrypted, but ssl.key.password is not set`)
    throw new TlsError(`${source}: no valid private key found, or ssl.key.password is wrong`)
  }
  if (!chain[0]!.checkPrivateKey(key))
    throw new TlsError(`${source}: the private key does not match the first certificate`)
  const cert = chain.map(String).join('')
  return { cert, key: key.export({ format: 'pem', type: 'pkcs8' }), chain }
}

/** Returns the trusted certificates, or none if no truststore is set. @throws TlsError if it is unusable */
export async function loadTruststore(options: TruststoreOptions): Promise<readonly X509Certificate[]> {
  const inline = options.get('ssl.truststore.certificates')
  if (inline !== null) return parseCertificates(inline, 'ssl.truststore.certificates')
  const location = options.get('ssl.truststore.location')
  if (location === null) return []
  const bytes = await readStoreFile('ssl.truststore.location', location)
  const text = decodePem(bytes, location, (message) => new TlsError(`ssl.truststore.location: ${message}`))
  if (text === null) throw unsupportedFormatError('ssl.truststore.location', location, bytes, 'TRUSTSTORE')
  return parseCertificates(text, `ssl.truststore.location: ${location}`)
}

function parseCertificates(text: string, source: string): X509Certificate[] {
  const pems = withPemLineBreaks(text).match(CERTIFICATE)
  if (pems === null) throw new TlsError(`${source}: no certificate found`)
  const certificates = tryOrNull(() => pems.map((pem) => new X509Certificate(pem)))
  if (certificates === null) throw new TlsError(`${source}: contains an invalid certificate`)
  return certificates
}

/**
 * Reads a keystore or truststore. Only regular files are accepted, because a device may never reach EOF and
 * would be read on every reload.
 */
async function readStoreFile(option: string, path: string): Promise<Buffer> {
  try {
    const stats = await stat(path)
    if (!stats.isFile() || stats.size > FILE_BYTES_MAX)
      throw new Error(`${path} must be a regular file of at most ${FILE_BYTES_MAX} bytes`)
    return await readFile(path)
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    throw new TlsError(`${option}: ${code === 'ENOENT' ? `file not found: ${path}` : message}`)
  }
}

/**
 * Creates the error for a store format that Node cannot read, including the command that converts it to PEM.
 */
function unsupportedFormatError(
  option: string,
  path: string,
  bytes: Buffer,
  name: 'KEYSTORE' | 'TRUSTSTORE',
): TlsError {
  if (isJks(bytes))
    return new TlsError(
      `${option}: ${path} is a JKS store, which is not supported; convert it with: keytool -importkeystore -srckeystore ${path} -destkeystore store.p12 -deststoretype PKCS12, then ${pemConversionCommand(name)}`,
    )
  if (bytes[0] === DER_SEQUENCE)
    return new TlsError(
      `${option}: ${path} is a PKCS12 store, but PEM is required; convert it with: ${pemConversionCommand(name)}`,
    )
  return new TlsError(`${option}: ${path} is neither PEM nor PKCS12`)
}

function pemConversionCommand(name: 'KEYSTORE' | 'TRUSTSTORE'): string {
  return name === 'KEYSTORE'
    ? 'openssl pkcs12 -in store.p12 -nodes -out keystore.pem'
    : 'openssl pkcs12 -in store.p12 -nokeys -out truststore.pem'
}

function versionRange(names: readonly string[]): { minVersion: SecureVersion; maxVersion: SecureVersion } {
  const supported = VERSIONS.filter((version) => names.includes(version))
  const unsupported = names.find((name) => !VERSIONS.includes(name))
  if (supported.length === 0 || unsupported !== undefined)
    throw new TlsError(
      `ssl.enabled.protocols: ${unsupported === undefined ? 'the list is empty' : `${unsupported} is not supported`}; use ${VERSIONS.join(' or ')}`,
    )
  return { minVersion: supported[0] as SecureVersion, maxVersion: supported.at(-1) as SecureVersion }
}

function cipherList(names: readonly string[]): string {
  if (names.length === 0) return DEFAULT_CIPHER_SUITES.join(':')
  const supported = new Set(getCiphers())
  return names
    .map((name) => {
      const suite = opensslName(name)
      if (supported.has(suite.toLowerCase())) return suite
      throw new TlsError(`ssl.cipher.suites: unsupported cipher suite ${name}`)
    })
    .join(':')
}

/**
 * Converts a Java TLS 1.2 cipher suite name to its OpenSSL name: TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256
 * becomes ECDHE-RSA-AES128-GCM-SHA256.
 */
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
