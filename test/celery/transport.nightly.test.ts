import { join } from 'node:path'
import { describe, it } from 'vitest'
import { createCluster, createSecurity } from '../sdk/brokers.ts'
import { CELERY_PACKAGES } from '../support/clients/client-versions.ts'
import { findVenvPython, installPython } from '../support/clients/python-environment.ts'
import { testDirectory } from '../support/runtime/test-directory.ts'
import { CELERY_VERSION, runTransportTests, startCeleryBroker } from './support.ts'

const OLDEST_CELERY_VERSION = '5.4.0'
const TOOLS = ['pytest==9.2.0', 'gevent==26.9.0', 'flower==2.2.0']
/** The permissions of the preset `worker` for each test's prefix, and `delete` for `celery purge`. */
const SCOPE = [
  ...['read', 'write', 'alter', 'delete'].map((operation) => ({ type: 'queue', name: 'shop-', operation })),
  ...['read', 'write', 'create'].map((operation) => ({ type: 'topic', name: 'shop', operation })),
].map((permission) => ({ ...permission, pattern: 'prefixed' }))

describe.skipIf(findVenvPython().missing)(
  'the Kombu transport, on three brokers with TLS and an API key',
  () => {
    it.for([
      ['prefork', CELERY_VERSION],
      ['threads', CELERY_VERSION],
      ['solo', CELERY_VERSION],
      ['gevent', CELERY_VERSION],
      ['prefork', OLDEST_CELERY_VERSION],
    ] as const)(
      'works with the %s pool of Celery %s',
      { timeout: 1_200_000 },
      async ([pool, version], test) => {
        // Celery 5.4 would select redis-py 5.3, which deadlocks if a result is garbage-collected during a subscription.
        const pinned = CELERY_PACKAGES.filter((name) => !name.startsWith('celery'))
        // This package does not accept the newest Celery.
        if (version === OLDEST_CELERY_VERSION) pinned.push('celery-batches==0.11')
        const bin = await installPython(`transport-${version}`, [`celery==${version}`, ...pinned, ...TOOLS])
        const { file, settings, adminAt } = await createSecurity('SASL_SSL')
        const { cluster, urls } = await createCluster(testDirectory(), settings)
        test.onTestFinished(() => cluster.killAll())
        await cluster.startAll()
        const secureUrls = urls.map((url) => url.replace('http:', 'https:'))
        const { key } = await adminAt(secureUrls[0]!)('POST /v1/api-keys', { scope: SCOPE })

        await runTransportTests(join(bin, 'python'), ['task-tests.py', 'worker-tests.py'], {
          url: secureUrls.join(','),
          options: { token: key, ca_file: file('ca.pem') },
          backend: (await startCeleryBroker()).resultBackend,
          pool,
        })
      },
    )
  },
)
