import { createInterface } from 'node:readline'
import { pullLoad } from './baseline-fetch-load.ts'
import { consumerHeartbeatLoad, consumerJoinLoad } from './consumer-group-load.ts'
import { fetchLoad } from './fetch-load.ts'
import { heartbeatLoad, rebalanceLoad } from './group-load.ts'
import { idleLoad } from './idle-connections-load.ts'
import { produceLoad } from './produce-load.ts'
import type { LoadControl, WireTask } from './wire-load-task-types.ts'

const lines = createInterface({ input: process.stdin })
const started = waitForLine('start')
const control: LoadControl = {
  ready: async () => {
    console.log('ready')
    await started
  },
  stopped: waitForLine('stop'),
}

function waitForLine(expected: string): Promise<void> {
  return new Promise((resolve) => {
    lines.on('line', (line) => {
      if (line === expected) resolve()
    })
  })
}

async function runTask(task: WireTask): Promise<unknown> {
  switch (task.mode) {
    case 'produce':
      return await produceLoad(task, control)
    case 'fetch':
      return await fetchLoad(task, control)
    case 'pull':
      return await pullLoad(task, control)
    case 'idle':
      return await idleLoad(task, control)
    case 'heartbeat':
      return await heartbeatLoad(task, control)
    case 'consumer-heartbeat':
      return await consumerHeartbeatLoad(task, control)
    case 'consumer-join':
      return await consumerJoinLoad(task, control)
    case 'rebalance':
      return await rebalanceLoad(task, control)
  }
}

console.log(JSON.stringify(await runTask(JSON.parse(process.argv[2]!) as WireTask)))
process.exit(0)
