import { afterAll, beforeAll, describe, it } from 'vitest'
import { type HttpBroker, type SecureBroker, startHttpBroker, startSecureBroker } from './brokers.ts'
import { type Command, Driver, type Fields } from './driver.ts'
import { FaultProxy } from './fault-proxy.ts'
import { FAILOVER_SCENARIOS } from './scenarios/failover.ts'
import { LOCK_SCENARIOS } from './scenarios/locks.ts'
import { MIDDLEWARE_SCENARIOS } from './scenarios/middleware.ts'
import type { Fixture, Scenarios } from './scenarios/scenario.ts'
import { SECURITY_SCENARIOS } from './scenarios/security.ts'
import { SERVICE_SCENARIOS } from './scenarios/services.ts'
import { TRANSPORT_SCENARIOS } from './scenarios/transport.ts'
import { WORKER_SCENARIOS } from './scenarios/workers.ts'

/** Defines a test for each scenario. `driverCommand` is called after the enclosing suite's setup. */
export function describeScenarios(
  title: string,
  driverCommand: () => Command,
  { hasMiddleware = true } = {},
): void {
  let broker: HttpBroker
  let secureBroker: SecureBroker
  let driver: Driver
  let scenarioCount = 0

  async function createFixture(defer: Fixture['defer']): Promise<Fixture> {
    const connect = async (options: Fields) => {
      const client = await driver.connect({ urls: [broker.url], ...options })
      defer(() => client.call('close'))
      return client
    }
    return {
      name: `scenario-${++scenarioCount}`,
      broker,
      secureBroker,
      client: await connect({}),
      connect,
      connectInNewProcess() {
        const ownDriver = new Driver(driverCommand())
        defer(() => ownDriver.child.kill('SIGKILL'))
        return ownDriver.connect({ urls: [broker.url] })
      },
      async connectViaProxy(options) {
        const proxy = await FaultProxy.open(broker.url)
        defer(() => proxy.close())
        return { proxy, client: await connect({ urls: [proxy.url], ...options }) }
      },
      defer,
    }
  }

  function describeGroup(group: string, scenarios: Scenarios, options = { concurrent: true }): void {
    describe(group, () => {
      for (const [behaviour, scenario] of Object.entries(scenarios))
        it(behaviour, { ...options, timeout: 120_000 }, async ({ onTestFinished }) => {
          await scenario(await createFixture((cleanUp) => onTestFinished(async () => void (await cleanUp()))))
        })
    })
  }

  describe(title, () => {
    beforeAll(async () => {
      driver = new Driver(driverCommand())
      broker = await startHttpBroker()
      secureBroker = await startSecureBroker('SASL_SSL')
    })
    afterAll(() => Promise.all([driver?.child.kill('SIGKILL'), broker?.kill(), secureBroker?.kill()]))

    // Limit checks time out after 1 s, so they must not compete with other scenarios for the CPU.
    describeGroup('services', SERVICE_SCENARIOS, { concurrent: false })
    if (hasMiddleware) describeGroup('middleware', MIDDLEWARE_SCENARIOS, { concurrent: false })
    describeGroup('locks, workers and retries', {
      ...LOCK_SCENARIOS,
      ...WORKER_SCENARIOS,
      ...TRANSPORT_SCENARIOS,
    })
    describeGroup('failover and security', { ...FAILOVER_SCENARIOS, ...SECURITY_SCENARIOS })
  })
}
