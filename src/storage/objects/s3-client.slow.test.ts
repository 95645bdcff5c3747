import { once } from 'node:events'
import { rmSync, writeFileSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { RECEIVER_CERTIFICATE, RECEIVER_KEY } from '../../../test/support/data/certificates.ts'
import { ImitatedS3Server, stubAwsVariables } from '../../../test/support/fakes/imitated-s3-server.ts'
import { s3Error, signedRegion } from '../../../test/support/fakes/s3-bucket.ts'
import { testDirectory } from '../../../test/support/runtime/test-directory.ts'
import { type Environment, ManualEnvironment, systemEnvironment } from '../../base/environment.ts'
import { listObjects, type ObjectStore, type StoreError } from './object-store.ts'
import { openObjectStore } from './open-store.ts'
import { createS3Client } from './s3-client.ts'

async function open(url: string, environment: Environment = systemEnvironment): Promise<ObjectStore> {
  const store = await openObjectStore(url, {}, environment)
  onTestFinished(() => store.close?.())
  return store
}

const outcomeOf = (store: ObjectStore) =>
  listObjects(store, '').then(
    () => 'ok',
    (error: StoreError) => error.kind,
  )

function fileWith(text: string): string {
  const path = `${testDirectory()}/file`
  writeFileSync(path, text)
  return path
}

async function listen(server: Server): Promise<string> {
  onTestFinished(() => server.close().closeAllConnections())
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

describe.each([undefined, 'http://127.0.0.1:1'])('the region with the endpoint %s', (endpoint) => {
  const regionOf = (region?: string) =>
    createS3Client({ bucket: 'b', prefix: '', endpoint, region }, systemEnvironment).config.region()

  it.each([
    ['option', 'option', { AWS_REGION: 'first' }],
    ['first', undefined, { AWS_REGION: 'first', AWS_DEFAULT_REGION: 'second' }],
    ['second', undefined, { AWS_REGION: '', AWS_DEFAULT_REGION: 'second' }],
    ['named', undefined, { AWS_PROFILE: 'other' }],
    ['unnamed', undefined, {}],
    ['us-east-1', undefined, { AWS_CONFIG_FILE: '/dev/null' }],
  ])('is %s for the option %s and %j', async (expected, option, variables) => {
    const config = fileWith('[default]\nregion=unnamed\n[profile other]\nregion=named\n')
    stubAwsVariables({ AWS_CONFIG_FILE: config, ...variables })
    expect(await regionOf(option)).toBe(expected)
  })
})

it('requests the region of the instance only without an endpoint', async () => {
  const imitation = await listen(createServer((_, response) => response.end('cn-north-1')))
  stubAwsVariables({
    AWS_EC2_METADATA_DISABLED: undefined,
    AWS_EC2_METADATA_SERVICE_ENDPOINT: `http://${imitation}`,
  })
  const regionOf = (endpoint?: string) =>
    createS3Client(
      { bucket: 'b', prefix: '', endpoint, region: undefined },
      systemEnvironment,
    ).config.region()
  expect([await regionOf(), await regionOf(`http://${imitation}`)]).toEqual(['cn-north-1', 'us-east-1'])
})

it.each<[string, (endpoint: string) => Record<string, string>]>([
  ['AWS_ENDPOINT_URL', (url) => ({ AWS_ENDPOINT_URL: url })],
  ['AWS_ENDPOINT_URL_S3', (url) => ({ AWS_ENDPOINT_URL: `${url}/other`, AWS_ENDPOINT_URL_S3: url })],
  ['a profile', (url) => ({ AWS_CONFIG_FILE: fileWith(`[default]\nendpoint_url=${url}\n`) })],
  [
    'a services section',
    (url) => ({
      AWS_CONFIG_FILE: fileWith(`[default]\nservices=a\n[services a]\ns3=\n  endpoint_url=${url}\n`),
    }),
  ],
])('uses the endpoint of %s, with the bucket in the path', async (_, variablesFor) => {
  const server = await ImitatedS3Server.start()
  // The SDK would put the bucket in front of a host name, but not of an address.
  stubAwsVariables(variablesFor(server.endpoint.replace('127.0.0.1', 'localhost')))
  await (await open('s3://bucket/p')).delete('a')
  expect(server.requests.map(({ key }) => key)).toEqual(['p/a'])
})

it.each([
  ['a redirect', s3Error(301, 'PermanentRedirect', '', { 'x-amz-bucket-region': 'eu-west-1' })],
  [
    'an error document',
    [400, '<Error><Code>AuthorizationHeaderMalformed</Code><Region>eu-west-1</Region></Error>'],
  ],
] as const)('follows %s to the region of the bucket, and stays there', async (_, reply) => {
  const server = await ImitatedS3Server.start()
  server.intercept = (request) => (signedRegion(request) === 'eu-west-1' ? undefined : reply)
  const store = await open(`${server.url('p')}&region=us-west-2`)
  expect(await Promise.all([store, store, store].map(outcomeOf))).toEqual(['ok', 'ok', 'ok'])
  server.requests.length = 0
  await store.delete('a')
  expect(server.requests.map(signedRegion)).toEqual(['eu-west-1'])
})

it('ignores a region that is no valid name', async () => {
  const server = await ImitatedS3Server.start()
  server.intercept = () => s3Error(301, 'PermanentRedirect', '', { 'x-amz-bucket-region': 'a.b/c' })
  const store = await open(server.url('p'))
  expect(await outcomeOf(store)).toBe('rejected')
  server.intercept = () => undefined
  expect(await outcomeOf(store)).toBe('ok')
})

const asProfile = (id: string) => `[default]\naws_access_key_id=${id}\naws_secret_access_key=dummy\n`
const asJson = (id: string) => JSON.stringify({ Version: 1, AccessKeyId: id, SecretAccessKey: 'dummy' })

describe.each([
  ['the credentials file', asProfile, (path: string) => ({ AWS_SHARED_CREDENTIALS_FILE: path })],
  [
    'credential_process',
    asJson,
    (path: string) => ({ AWS_CONFIG_FILE: fileWith(`[default]\ncredential_process=cat ${path}\n`) }),
  ],
])('credentials from %s', (_, format, variablesFor) => {
  async function start(status: number, code: string) {
    const server = await ImitatedS3Server.start()
    const path = fileWith(format('first'))
    stubAwsVariables({
      AWS_ACCESS_KEY_ID: undefined,
      AWS_SECRET_ACCESS_KEY: undefined,
      ...variablesFor(path),
    })
    const accept = (id: string) => {
      server.intercept = ({ headers }) =>
        headers.authorization!.includes(`=${id}/`) ? undefined : s3Error(status, code)
    }
    const environment = new ManualEnvironment()
    return { path, accept, environment, store: await open(server.url('p'), environment) }
  }

  it.each([
    [400, 'ExpiredToken'],
    [401, 'Unauthorized'],
    [403, 'InvalidAccessKeyId'],
    [403, 'AccessDenied'],
  ])('are reloaded after %i %s, without failing a request', async (status, code) => {
    const { path, accept, store } = await start(status, code)
    for (const id of ['first', 'second', 'third']) {
      writeFileSync(path, format(id))
      accept(id)
      expect(await Promise.all([store, store].map(outcomeOf))).toEqual(['ok', 'ok'])
    }
  })

  it('are a permanent error if they never worked, and a transient one until a late renewal', async () => {
    const { path, accept, store } = await start(403, 'InvalidAccessKeyId')
    const steps = [
      () => accept('none'),
      () => accept('first'),
      () => accept('second'),
      () => rmSync(path),
      () => writeFileSync(path, format('second')),
    ]
    const outcomes: string[] = []
    for (const step of steps) {
      step()
      outcomes.push(await outcomeOf(store))
    }
    expect(outcomes).toEqual(['rejected', 'ok', 'unavailable', 'unavailable', 'ok'])
  })

  it('are a permanent error if they are not renewed for 10 minutes', async () => {
    const { accept, environment, store } = await start(403, 'InvalidAccessKeyId')
    for (let round = 0; round < 2; round++) {
      accept('first')
      expect(await outcomeOf(store)).toBe('ok')
      accept('none')
      const outcomes: string[] = []
      for (const ms of [3_600_000, 599_000, 1_000]) {
        environment.advance(ms)
        outcomes.push(await outcomeOf(store))
      }
      expect(outcomes).toEqual(['unavailable', 'unavailable', 'rejected'])
    }
  })
})

it('waits for no renewal of credentials from environment variables', async () => {
  const server = await ImitatedS3Server.start()
  const store = await open(server.url('p'))
  expect(await outcomeOf(store)).toBe('ok')
  server.intercept = () => s3Error(403, 'InvalidAccessKeyId')
  expect(await outcomeOf(store)).toBe('rejected')
})

it.each([
  [301, 'PermanentRedirect', 'rejected'],
  [400, 'InvalidRequest', 'rejected'],
  [403, 'AccessDenied', 'rejected'],
  [404, 'NoSuchBucket', 'rejected'],
  [501, 'NotImplemented', 'rejected'],
  [400, 'RequestTimeout', 'unavailable'],
  [400, 'BadDigest', 'unavailable'],
  [400, 'ThrottlingException', 'unavailable'],
  [403, 'RequestTimeTooSkewed', 'unavailable'],
  [429, 'TooManyRequests', 'unavailable'],
  [500, 'InternalError', 'unavailable'],
  [503, 'SlowDown', 'unavailable'],
])('reports %i %s as %s', async (status, code, kind) => {
  const server = await ImitatedS3Server.start()
  vi.stubEnv('AWS_MAX_ATTEMPTS', '1')
  const store = await open(server.url('p'))
  expect(await outcomeOf(store)).toBe('ok')
  server.intercept = () => s3Error(status, code)
  expect(await outcomeOf(store)).toBe(kind)
})

it.each([
  [501, 'rejected'],
  [502, 'unavailable'],
])("reports a proxy's page with status %i as %s", async (status, kind) => {
  const server = await ImitatedS3Server.start()
  vi.stubEnv('AWS_MAX_ATTEMPTS', '1')
  server.intercept = () => [status, '<html><hr>sorry']
  expect(await outcomeOf(await open(server.url('p')))).toBe(kind)
})

it('repeats a request until an outage of a second has ended', async () => {
  const server = await ImitatedS3Server.start()
  let endMs: number | undefined
  server.intercept = () => {
    endMs ??= performance.now() + 1_000
    return performance.now() < endMs ? s3Error(503, 'ServiceUnavailable') : undefined
  }
  expect(await outcomeOf(await open(server.url('p')))).toBe('ok')
})

it("signs with the store's time if the clocks differ", async () => {
  const server = await ImitatedS3Server.start()
  server.intercept = ({ headers }) =>
    `${headers['x-amz-date']}`.startsWith('20010601')
      ? undefined
      : s3Error(403, 'RequestTimeTooSkewed', '', { date: 'Fri, 01 Jun 2001 12:00:00 GMT' })
  expect(await outcomeOf(await open(server.url('p')))).toBe('ok')
})

it('reports an untrusted certificate, and an invalid endpoint or region, as permanent', async () => {
  const server = await ImitatedS3Server.start()
  const untrusted = await listen(createTlsServer({ cert: RECEIVER_CERTIFICATE, key: RECEIVER_KEY }))
  for (const query of [
    `endpoint=https://${untrusted}`,
    `endpoint=${server.endpoint.replace('http', 'https')}`,
    `endpoint=https://${untrusted}:1`,
    `endpoint=${server.endpoint}&region=eu west`,
  ])
    expect([query, await outcomeOf(await open(`s3://bucket?${query}`))]).toEqual([query, 'rejected'])
})
