import { createPrivateKey } from 'node:crypto'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, expect, it } from 'vitest'
import { READABLE_FORMS, UNREADABLE_FORMS } from '../../../test/support/data/saved-forms.ts'
import {
  inlineStore,
  type TlsMaterial,
  tlsMaterial,
  tlsOptions,
} from '../../../test/support/data/tls-material.ts'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import type { TlsOptionValues } from './tls-options.ts'
import { loadTlsStores } from './tls-stores.ts'

const directory = testDirectory()
let material: TlsMaterial
beforeAll(async () => {
  material = await tlsMaterial()
})

function file(content: string | Buffer): string {
  const path = join(directory, `${Math.abs(Buffer.from(content).readInt32BE(0))}-${content.length}`)
  writeFileSync(path, content)
  return path
}

const load = (values: Partial<TlsOptionValues>) => loadTlsStores(tlsOptions(values))

it('decrypts a private key with ssl.key.password', async () => {
  const { certificate, key } = material.server
  const cipher = { cipher: 'aes-256-cbc', passphrase: 'secret', format: 'pem', type: 'pkcs8' } as const
  const encryptedKey = String(createPrivateKey(key).export(cipher))
  const location = file(encryptedKey + certificate)
  const { chain } = await load({ 'ssl.keystore.location': location, 'ssl.key.password': 'secret' })
  expect(chain[0]!.subject).toContain('CN=server')
  await expect(load({ 'ssl.keystore.location': location })).rejects.toThrow('ssl.key.password is not set')
  const wrong = load({ 'ssl.keystore.location': location, 'ssl.key.password': 'Secret' })
  await expect(wrong).rejects.toThrow('ssl.key.password is wrong')
})

it('reads a PEM keystore that any program has saved as UTF-8, and rejects other encodings', async () => {
  const text = material.server.key + material.server.certificate
  for (const [form, save] of Object.entries(READABLE_FORMS)) {
    const { chain } = await load({ 'ssl.keystore.location': file(save(text)) })
    expect(chain[0]!.subject, form).toContain('CN=server')
  }
  for (const [form, save] of Object.entries(UNREADABLE_FORMS))
    await expect(load({ 'ssl.keystore.location': file(save(text)) }), form).rejects.toThrow('expected UTF-8')
})

it('rejects a JKS keystore and shows the commands that convert it', async () => {
  const location = file(Buffer.from('feedfeed00000002', 'hex'))
  await expect(load({ 'ssl.keystore.location': location })).rejects.toThrow(
    /^ssl.keystore.location: .* is a JKS store.*keytool -importkeystore.*openssl pkcs12/,
  )
})

it('rejects a device or a directory as a keystore', async () => {
  for (const location of ['/dev/zero', directory])
    await expect(load({ 'ssl.keystore.location': location })).rejects.toThrow(
      'must be a regular file of at most',
    )
})

it.each([
  [{}, 'ssl.keystore.location: not set, but a TLS listener requires'],
  [{ 'ssl.keystore.location': '/nowhere/at/all' }, 'ssl.keystore.location: file not found: /nowhere/at/all'],
  [{ 'ssl.keystore.key': 'x' }, 'certificate is missing; set ssl.keystore.certificate.chain'],
])('rejects %o: %s', async (values, message) => {
  await expect(load(values)).rejects.toThrow(message)
})

it.each([
  [{ 'ssl.client.auth': 'required' }, 'ssl.client.auth: set ssl.truststore.location'],
  [{ 'ssl.enabled.protocols': ['TLSv1.1'] }, 'TLSv1.1 is not supported; use TLSv1.2 or TLSv1.3'],
  [{ 'ssl.cipher.suites': ['TLS_FOO'] }, 'ssl.cipher.suites: unsupported cipher suite TLS_FOO'],
  [{ 'ssl.truststore.certificates': 'nothing' }, 'ssl.truststore.certificates: no certificate found'],
])('rejects %o with a valid keystore: %s', async (values, message) => {
  await expect(load({ ...inlineStore(material.server), ...values })).rejects.toThrow(message)
})

it('accepts Java cipher suite names', async () => {
  const names = [
    'TLS_AES_256_GCM_SHA384',
    'TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256',
    'TLS_RSA_WITH_AES_256_CBC_SHA256',
  ]
  const { context } = await load({ ...inlineStore(material.server), 'ssl.cipher.suites': names })
  expect(context.ciphers).toBe('TLS_AES_256_GCM_SHA384:ECDHE-RSA-AES128-GCM-SHA256:AES256-SHA256')
})
