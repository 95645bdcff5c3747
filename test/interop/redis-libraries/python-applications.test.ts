import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { keyspaceService } from '../../../src/extensions/keyspace/service.ts'
import { presetAcls } from '../../../src/security/acl/presets.ts'
import { DownloadError, fetchFromPypi } from '../../support/clients/client-generator.ts'
import { clientProgram, findPythonWith } from '../../support/clients/external-clients.ts'
import { AdminApi } from '../../support/fixtures/admin-api.ts'
import { runJson } from '../../support/runtime/child-process.ts'
import { PYTHON_PACKAGES } from './python-packages.ts'

const python = findPythonWith('pip', 'python3-pip')
const TIMEOUT_MS = 150_000
const CHAT = [[0, 1, 2], [0, 1, 2], [9]]
const IN_ORDER = { turns: [1, 2, 3], attempts: 2, resultsLeft: 0 }
const BY_PRIORITY = { ...IN_ORDER, turns: [2, 1, 3] }
const CLEARED = { before: [2, { name: 'ann' }], after: {} }
const NO_RQ = expect.stringContaining('RQ is not supported')
const REFUSED = { enqueue: NO_RQ, schedule: NO_RQ, work: NO_RQ }

/** The programs in `../clients/redis-apps/`, with the prefix of their keys and their results. */
const APPLICATIONS = [
  {
    name: 'channels',
    packages: 'applications',
    prefix: 'asgi',
    results: { core: CHAT, pubsub: CHAT, capacity: { sent: 2, keysLeft: 0 } },
  },
  {
    name: 'huey',
    packages: 'applications',
    prefix: 'huey.',
    results: {
      plain: IN_ORDER,
      expiring: IN_ORDER,
      priority: BY_PRIORITY,
      priority_expiring: BY_PRIORITY,
      acknowledged: BY_PRIORITY,
    },
  },
  {
    name: 'dramatiq',
    packages: 'applications',
    prefix: 'dramatiq',
    results: {
      delayed: [3, 3, 3],
      piped: 7,
      failed: 'ResultFailure: actor raised ValueError: attempt 2',
      resultExpires: true,
      deadLetters: 1,
      limits: { concurrent: 4, bucket: 4, window: 4, barrier: [true, true, true] },
    },
  },
  {
    name: 'arq',
    packages: 'redis5',
    prefix: 'arq:',
    results: { results: [3, 2], duplicate: null, aborted: true, cron: 'tick' },
  },
  {
    name: 'django-cache',
    packages: 'applications',
    prefix: 'shop:',
    results: { 'built-in': CLEARED, 'django-redis': CLEARED, otherDatabase: 'kept' },
  },
  {
    name: 'rq',
    packages: 'applications',
    prefix: 'rq:',
    results: { errors: { ...REFUSED, unique: NO_RQ }, jobs: 0 },
  },
  // This worker fails even earlier, at CLIENT LIST.
  {
    name: 'rq',
    packages: 'redis5',
    prefix: 'rq:',
    results: { errors: { ...REFUSED, work: expect.stringContaining("unknown subcommand 'LIST'") }, jobs: 0 },
  },
] as const

const command = python.command ?? 'python3'
const downloads = new Map<string, Promise<string>>()

function download(name: keyof typeof PYTHON_PACKAGES): Promise<string> {
  const packages = PYTHON_PACKAGES[name]
  if (!downloads.has(name)) downloads.set(name, fetchFromPypi(packages.join('-'), packages, command))
  return downloads.get(name)!
}

describe.skipIf(python.missing).each([
  ['one broker, with the application preset', 1, false],
  ['three brokers, with the application preset for a prefix', 3, true],
])(`${python.title} on %s`, (_, brokerCount, hasPrefix) => {
  let api: AdminApi
  beforeAll(async () => {
    const settings = { 'resp.listener': '127.0.0.1:0' }
    api = await AdminApi.start({ brokerCount, isSecured: true, services: [keyspaceService], settings })
  })
  afterAll(() => api.stop())

  /** Creates a user and an API key, as `apikey create --preset` does. Returns three URLs. */
  async function createUrls(user: string, prefix: string): Promise<string[]> {
    // These brokers have no other service, and so no other resource types of services.
    const rules = presetAcls('application', user, prefix).filter(({ type }) =>
      ['key', 'channel', 'cluster'].includes(type),
    )
    await api.call('POST', '/v1/access/rules', { rules })
    await api.call('POST', '/v1/users', { name: user, password: 'the API key replaces it' })
    const { body } = await api.call<{ key: string }>('POST', '/v1/api-keys', { owner: user })
    for (const broker of api.brokers) {
      const headers = { authorization: `Bearer ${body.key}` }
      await vi.waitUntil(async () => (await fetch(`${broker.httpUrl}/v1/me`, { headers })).ok, 30_000)
    }
    return [0, 1, 2].map(
      (index) =>
        `redis://:${body.key}@127.0.0.1:${api.brokers[index % brokerCount]!.broker.resp!.port}?socket_timeout=60`,
    )
  }

  it.concurrent.for(APPLICATIONS)(
    'runs $name from the packages $packages',
    { timeout: 2 * TIMEOUT_MS },
    async ({ name, packages, prefix, results }, { skip }) => {
      const modules = await download(packages).catch((error: unknown) => {
        if (error instanceof DownloadError) skip(error.message)
        throw error
      })
      const urls = await createUrls(`${name}-${packages}`, hasPrefix ? prefix : '')
      const environment = { PYTHONPATH: modules, PYTHONDONTWRITEBYTECODE: '1', REDIS_URLS: urls.join(' ') }
      const args = [clientProgram('redis-apps/harness.py'), `${name}-app`]
      expect(await runJson(command, args, { environment, timeoutMs: TIMEOUT_MS })).toEqual([results])
    },
  )
})
