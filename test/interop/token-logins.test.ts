import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { exportJWK, generateKeyPair, SignJWT } from 'jose'
import { Kafka, logLevel } from 'kafkajs'
import { afterEach, describe, expect, it } from 'vitest'
import { KAFKAJS_STRICT, listTopics, startTopology, type Topology } from '../support/brokers/topology.ts'
import { findKcat } from '../support/clients/external-clients.ts'
import { run, runUnchecked } from '../support/runtime/child-process.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'

const kcat = findKcat()
const SETTINGS = {
  listeners: 'SASL_PLAINTEXT://127.0.0.1:0',
  'sasl.enabled.mechanisms': 'OAUTHBEARER',
}

let broker: Topology | undefined
afterEach(async () => {
  await broker?.stop()
  broker = undefined
})

it('kafkajs authenticates with a signed JWT, but not with one for another audience', async () => {
  const { publicKey, privateKey } = await generateKeyPair('RS256')
  const file = join(testDirectory(), 'keys.json')
  writeFileSync(file, JSON.stringify({ keys: [{ ...(await exportJWK(publicKey)), kid: 'one' }] }))
  broker = await startTopology(
    {
      ...SETTINGS,
      'sasl.oauthbearer.jwks.endpoint.url': pathToFileURL(file).href,
      'sasl.oauthbearer.expected.audience': 'kafka',
    },
    [],
  )
  const topicsFor = async (audience: string): Promise<string[]> => {
    const token = new SignJWT({ sub: 'alice', aud: audience })
      .setProtectedHeader({ alg: 'RS256', kid: 'one' })
      .setIssuedAt()
      .setExpirationTime('5m')
    const value = await token.sign(privateKey)
    const admin = new Kafka({
      brokers: [`127.0.0.1:${broker!.port}`],
      sasl: { mechanism: 'oauthbearer', oauthBearerProvider: () => Promise.resolve({ value }) },
      ...KAFKAJS_STRICT,
      logLevel: logLevel.NOTHING,
    }).admin()
    try {
      await admin.connect()
      // The broker creates its audit topic in the background.
      return (await listTopics(admin)).filter((topic) => topic !== '__audit')
    } finally {
      await admin.disconnect()
    }
  }
  expect(await topicsFor('kafka')).toEqual([])
  await expect(topicsFor('web')).rejects.toThrow()
})

describe.skipIf(kcat.missing)(kcat.title, () => {
  const config = ['-X', 'security.protocol=SASL_PLAINTEXT', '-X', 'sasl.mechanism=OAUTHBEARER']
  const unsigned = [
    '-X',
    'enable.sasl.oauthbearer.unsecure.jwt=true',
    '-X',
    'sasl.oauthbearer.config=principal=alice',
  ]

  it('authenticates with an unsigned JWT if the broker allows it', async () => {
    broker = await startTopology(
      {
        ...SETTINGS,
        'sasl.jaas.config': 'OAuthBearerLoginModule required unsecuredLoginStringClaim_sub="broker";',
      },
      [],
    )
    const args = ['-b', `127.0.0.1:${broker.port}`, ...config, ...unsigned]
    await run('kcat', [...args, '-P', '-t', 'tea'], { input: 'green\n' })
    expect((await run('kcat', [...args, '-C', '-e', '-q', '-t', 'tea'])).stdout).toBe('green\n')
  })

  it('gets invalid_token for a rejected JWT', async () => {
    const file = join(testDirectory(), 'keys.json')
    writeFileSync(file, '{"keys":[]}')
    broker = await startTopology(
      {
        ...SETTINGS,
        'sasl.oauthbearer.jwks.endpoint.url': pathToFileURL(file).href,
      },
      [],
    )
    const args = ['-b', `127.0.0.1:${broker.port}`, ...config, ...unsigned, '-L', '-m', '3']
    const { code, stderr } = await runUnchecked('kcat', args)
    expect(code).not.toBe(0)
    expect(stderr).toContain('{"status":"invalid_token"}')
  })
})
