import { afterAll, beforeAll, describe, it } from 'vitest'
import { sized } from '../support/runtime/test-size.ts'
import {
  type HttpBroker,
  type SecureBroker,
  SharedCluster,
  startHttpBroker,
  startSecureBroker,
} from './brokers.ts'
import { type Command, Driver, type Fields } from './driver.ts'
import { FaultProxy } from './fault-proxy.ts'
import { FAILOVER_SCENARIOS } from './scenarios/failover.ts'
import { LOCK_SCENARIOS } from './scenarios/locks.ts'
import { MIDDLEWARE_SCENARIOS } from './scenarios/middleware.ts'
import { ROUTING_SCENARIOS } from './scenarios/routing.ts'
import { type Fixture, PATIENT_MS, type Scenarios } from './scenarios/scenario.ts'
import { SECURITY_SCENARIOS } from './scenarios/security.ts'
import { SERVICE_SCENARIOS } from './scenarios/services.ts'
import { TEMPORARY_FAULT_SCENARIOS } from './scenarios/temporary-faults.ts'
import { TRANSPORT_SCENARIOS } from './scenarios/transport.ts'
import { VALUE_SCENARIOS } from './scenarios/values.ts'
import { WEBHOOK_EVENT_SCENARIOS } from './scenarios/webhook-events.ts'
import { WORKER_SCENARIOS } from './scenarios/workers.ts'

/** One client class of an SDK. */
interface Variant {
  readonly title: string
  /** Is called after the enclosing suite's setup. */
  driverCommand(): Command
}

/** Defines a test for each scenario and variant. The variants share the brokers. */
export function describeScenarios(...variants: readonly Variant[]): void {
  const drivers = new Map<Variant, Driver>()
  const sharedCluster = new SharedCluster()
  let broker: HttpBroker
  let secureBroker: SecureBroker
  let scenarioCount = 0

  async function createFixture(variant: Variant, defer: Fixture['defer']): Promise<Fixture> {
    const connect = async (options: Fields) => {
      const client = await drivers
        .get(variant)!
        .connect({ urls: [broker.url], check_timeout_ms: PATIENT_MS, ...options })
      defer(() => client.call('close'))
      return client
    }
    const startDriver = (variables: readonly string[]) => {
      const driver = new Driver(['env', ...variables, ...variant.driverCommand()])
      defer(() => driver.child.kill('SIGKILL'))
      return driver
    }
    return {
      startDriver,
      name: `scenario-${++scenarioCount}`,
      broker,
      secureBroker,
      sharedCluster,
      client: await connect({}),
      connect,
      async connectInNewProcess() {
        const client = await startDriver([]).connect({ urls: [broker.url] })
        // The first request of a JVM loads its HTTP client, which can take longer than a short lease.
        await client.call('queues.list')
        return client
      },
      async connectViaProxy(options) {
        const proxy = await FaultProxy.open(broker.url)
        defer(() => proxy.close())
        return { proxy, client: await connect({ urls: [proxy.url], ...options }) }
      },
      defer,
    }
  }

  describe('scenarios', () => {
    beforeAll(async () => {
      for (const variant of variants) drivers.set(variant, new Driver(variant.driverCommand()))
      broker = await startHttpBroker()
      secureBroker = await startSecureBroker('SASL_SSL')
    })
    afterAll(async () => {
      for (const { child } of drivers.values()) await child.kill('SIGKILL')
      await Promise.all([broker?.kill(), secureBroker?.kill(), sharedCluster.kill()])
    })
    describeGroups(variants, createFixture)
  })
}

function describeGroups(
  variants: readonly Variant[],
  createFixture: (variant: Variant, defer: Fixture['defer']) => Promise<Fixture>,
): void {
  const define =
    (scenarios: Scenarios, { concurrent = false, tested = variants } = {}) =>
    () => {
      for (const [behaviour, scenario] of Object.entries(scenarios))
        for (const variant of tested)
          it(`${variant.title}: ${behaviour}`, {
            concurrent,
            sequential: !concurrent,
          }, async ({ onTestFinished }) => {
            await scenario(
              await createFixture(variant, (cleanUp) => onTestFinished(async () => void (await cleanUp()))),
            )
          })
    }

  describe('services', { tags: 'gate' }, define(SERVICE_SCENARIOS))
  describe('values', define(VALUE_SCENARIOS))
  describe('middleware', define(MIDDLEWARE_SCENARIOS))
  // The variants of an SDK share one transport.
  describe('routing', define(ROUTING_SCENARIOS, { tested: variants.slice(0, 1) }))
  // These groups mostly wait for elections, backoffs and leases, so they overlap.
  describe.concurrent(
    'temporary faults',
    define(TEMPORARY_FAULT_SCENARIOS, { concurrent: true, tested: sized(variants.slice(0, 1), variants) }),
  )
  describe.concurrent(
    'failover',
    define(FAILOVER_SCENARIOS, { tested: sized(variants.slice(0, 1), variants) }),
  )
  describe.concurrent(
    'locks, workers and retries',
    define(
      { ...LOCK_SCENARIOS, ...WORKER_SCENARIOS, ...TRANSPORT_SCENARIOS, ...WEBHOOK_EVENT_SCENARIOS },
      { concurrent: true },
    ),
  )
  describe('security', define(SECURITY_SCENARIOS, { concurrent: true }))
}
