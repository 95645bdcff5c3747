import { ManualEnvironment } from '../../src/base/environment.ts'
import { silentLogger } from '../../src/base/logger.ts'
import { TimerService } from '../../src/state-machine/timers/timer-service.ts'
import { defineHarness } from '../harness/define-harness.ts'
import { limitedMemory } from '../support/fakes/service-memory-budget.ts'
import { STORES } from '../support/fixtures/service-item-stores.ts'
import { liveBytes } from './heap-usage.ts'

const BUDGET_BYTES = 6 * 1024 * 1024

/** Keeps every store alive, so that none is freed while another is measured. */
const stores: unknown[] = []

export const harness = defineHarness({
  options: {},
  async run() {
    for (const [name, open] of Object.entries(STORES)) {
      const timers = new TimerService({
        environment: new ManualEnvironment(),
        logger: silentLogger,
        blocks: null,
      })
      const memory = limitedMemory(BUDGET_BYTES)
      const store = open(memory, timers.open({ onDue: () => true, onLost: () => {} }))
      stores.push(store)
      const before = liveBytes()
      let count = 0
      while (!store.add('ann', count).includes('service.memory')) count++
      const [measured, estimated] = [liveBytes() - before, memory.state.usedBytes].map((bytes) =>
        Math.round(bytes / count),
      )
      console.log(`${name}: ${count} fit, ${measured} bytes each, estimated at ${estimated}`)
    }
  },
})
