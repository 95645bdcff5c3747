/** Compares the services' memory estimates with the measured heap. Run with `npm run scale:memory`. */
import { ManualEnvironment } from '../../src/base/environment.ts'
import { silentLogger } from '../../src/base/logger.ts'
import { MomentService } from '../../src/machine/moments/moment-service.ts'
import { limitedMemory } from '../support/memory-limits.ts'
import { STORES } from '../support/service-state.ts'

const BUDGET_BYTES = 6 * 1024 * 1024

function liveBytes(): number {
  for (let pass = 0; pass < 3; pass++) globalThis.gc!()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return heapUsed + arrayBuffers
}

/** Keeps every store alive, so that none is freed while another is measured. */
const stores = []
for (const [name, open] of Object.entries(STORES)) {
  const moments = new MomentService({
    environment: new ManualEnvironment(),
    logger: silentLogger,
    blocks: null,
  })
  const memory = limitedMemory(BUDGET_BYTES)
  const store = open(memory, moments.open({ onDue: () => true, onLost: () => {} }))
  stores.push(store)
  const before = liveBytes()
  let count = 0
  while (!store.add('ann', count).includes('service.memory')) count++
  const [measured, estimated] = [liveBytes() - before, memory.state.usedBytes].map((bytes) =>
    Math.round(bytes / count),
  )
  console.log(`${name}: ${count} fit, ${measured} bytes each, estimated at ${estimated}`)
}
