import { join } from 'node:path'
import { onTestFinished } from 'vitest'
import { startHttpBroker } from '../sdk/brokers.ts'
import { CELERY_PACKAGES } from '../support/clients/client-versions.ts'
import { installPython } from '../support/clients/python-environment.ts'
import { Child, type RunOptions, run } from '../support/runtime/child-process.ts'
import { freePorts } from '../support/runtime/free-ports.ts'
import { packageRoot } from '../support/runtime/package-root.ts'
import { startRedisServer } from '../support/runtime/redis-server.ts'

export { CELERY_VERSION } from '../support/clients/client-versions.ts'

/** Installs Celery, its Redis client and `packages`; see `installPython`. Resolves to the `bin` directory. */
export function installCelery(name: string, packages: readonly string[] = []): Promise<string> {
  return installPython(name, [...CELERY_PACKAGES, ...packages])
}

/** Starts a broker for the current test. `brokerUrl` and `resultBackend` are the values of Celery's settings. */
export async function startCeleryBroker(settings: Record<string, string> = {}) {
  const address = `127.0.0.1:${(await freePorts(1))[0]}`
  const broker = await startHttpBroker({ 'resp.listener': address, ...settings })
  onTestFinished(broker.kill)
  return { ...broker, brokerUrl: broker.url, resultBackend: `redis://${address}/0` }
}

/** Starts Redis for the current test, to compare with. Resolves to its URL. */
export async function startRedis(): Promise<string> {
  const { url, kill } = await startRedisServer()
  onTestFinished(kill)
  return url
}

/** A `celery` command in its own process group, which is killed at the end of the current test. */
export class CeleryProcess extends Child {
  constructor(bin: string, args: readonly string[], options: RunOptions) {
    // Ctrl-C does not reach another group, so the kernel must stop the worker if this process dies.
    super('setsid', ['setpriv', '--pdeathsig=KILL', join(bin, 'celery'), ...args], options)
    onTestFinished(() => this.killGroup())
  }

  /** Sends SIGKILL to the main process and its pool, or to what is left of them. */
  async killGroup(): Promise<void> {
    try {
      process.kill(-this.process.pid!, 'SIGKILL')
    } catch {
      // The group has ended, or `setsid` has not created it yet.
    }
    await this.kill('SIGKILL')
  }
}

interface TransportSetup {
  readonly url: string
  readonly backend: string
  readonly pool: string
  /** The URL of a Redis server, for `move-tests.py`. */
  readonly redis?: string
  /** The client's options in `broker_transport_options`. */
  readonly options?: Readonly<Record<string, unknown>>
}

/** Runs the given files of [transport](transport) with pytest. Rejects if a test fails. */
export async function runTransportTests(python: string, files: readonly string[], setup: TransportSetup) {
  await run(python, ['-B', '-m', 'pytest', '-p', 'no:cacheprovider', '--tb=short', ...files], {
    directory: join(packageRoot, 'test/celery/transport'),
    environment: { CELERY_TEST: JSON.stringify({ options: {}, ...setup }) },
    timeoutMs: 900_000,
  })
}
