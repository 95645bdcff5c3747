import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { exportJWK, generateKeyPair, SignJWT } from 'jose'
import { expect, it, onTestFinished } from 'vitest'
import { MemoryBroker } from '../../support/brokers/memory-broker.ts'
import { tlsMaterial } from '../../support/data/tls-material.ts'
import { recordingLogger } from '../../support/fakes/recording-logger.ts'
import { packageRoot } from '../../support/runtime/package-root.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'

const WAIT = { timeout: 30_000, interval: 10 }
const GUIDE = readFileSync(`${packageRoot}/docs/operations/authentication.md`, 'utf8')

/** Starts a provider with a private CA, and a broker that accepts its tokens over HTTP and SASL. */
async function start({ isTrusted = true, isHanging = false } = {}) {
  const { authority, server } = await tlsMaterial()
  const { publicKey, privateKey } = await generateKeyPair('ES256')
  const provider = { keys: [{ ...(await exportJWK(publicKey)), kid: 'one' }], isHanging, hangingCount: 0 }
  const https = createServer({ cert: server.certificate, key: server.key }, (_, response) => {
    if (!provider.isHanging) return void response.end(JSON.stringify({ keys: provider.keys }))
    provider.hangingCount++
    response.on('close', () => provider.hangingCount--)
  }).listen(0, '127.0.0.1')
  onTestFinished(() => https.close().closeAllConnections())
  await once(https, 'listening')
  const caPath = `${testDirectory()}/ca.pem`
  writeFileSync(caPath, authority.certificate)
  const [, name, documented] = /^(listener.*oauthbearer\.sasl\.jaas\.config)=([^;]*;)/m.exec(GUIDE)!
  const jaas = documented!.replace('\\\n', '').replace(/".*"/, `"${caPath}"`)
  const { logger, lines } = recordingLogger('warn')
  const broker = await MemoryBroker.start(
    {
      listeners: 'IN://127.0.0.1:0',
      'http.listener': '127.0.0.1:0',
      'listener.security.protocol.map': 'IN:SASL_PLAINTEXT,HTTP:SASL_PLAINTEXT',
      'sasl.enabled.mechanisms': 'OAUTHBEARER',
      'sasl.oauthbearer.jwks.endpoint.url': `https://127.0.0.1:${(https.address() as AddressInfo).port}/keys`,
      'sasl.oauthbearer.jwks.endpoint.refresh.ms': '100',
      ...(isTrusted && { [name!]: jaas, [name!.replace('http', 'in')]: jaas }),
    },
    { logger },
  )
  onTestFinished(() => broker.stop())
  /** Resolves to whether HTTP and SASL accept a token with this key ID. */
  async function logIn(kid = 'one'): Promise<boolean[]> {
    const token = await new SignJWT({ sub: 'app' })
      .setProtectedHeader({ alg: 'ES256', kid })
      .setIssuedAt()
      .setExpirationTime('1h')
      .sign(privateKey)
    const client = await broker.connect()
    await client.call('SaslHandshake', 1, { mechanism: 'OAUTHBEARER' })
    const [http, sasl] = await Promise.all([
      fetch(`${broker.httpUrl}/v1/me`, { headers: { authorization: `Bearer ${token}` } }),
      client.call('SaslAuthenticate', 1, { authBytes: Buffer.from(`n,,\x01auth=Bearer ${token}\x01\x01`) }),
    ])
    return [http.ok, sasl.errorCode === 0 && sasl.authBytes.length === 0]
  }
  return { provider, https, logIn, lines }
}

it('accepts a cached key while the provider hangs and other logins wait for it', async () => {
  const { provider, https, logIn } = await start()
  expect(await logIn()).toEqual([true, true])
  provider.isHanging = true
  await expect.poll(() => provider.hangingCount, WAIT).toBe(2)
  let finishedCount = 0
  const waiting = Array.from({ length: 2 }, () => logIn('unknown').finally(() => finishedCount++))
  for (let count = 0; count < 3; count++) expect(await logIn()).toEqual([true, true])
  expect([finishedCount, provider.hangingCount]).toEqual([0, 2])
  provider.isHanging = false
  provider.keys = []
  https.closeAllConnections()
  expect((await Promise.all(waiting)).flat()).not.toContain(true)
  await expect.poll(logIn, WAIT).toEqual([false, false])
})

it('starts while the provider hangs', async () => {
  const { provider, lines } = await start({ isHanging: true })
  await expect.poll(() => provider.hangingCount, WAIT).toBe(2)
  expect(lines.join()).not.toContain('did not respond')
})

it('trusts a private CA only if the JAAS options name it', async () => {
  const { logIn, lines } = await start({ isTrusted: false })
  expect(await logIn()).toEqual([false, false])
  expect(lines.join()).toMatch(/signing keys.*certificate/)
})
