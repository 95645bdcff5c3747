import { openSync, readSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { EmbeddedBroker } from '../../../src/embedded/embedded-broker.ts'

/**
 * Runs a broker until stdin closes. For each input line, prints its memory and the longest event loop iteration
 * since the previous line. It measures CPU time, so other processes do not count. Sampling can add up to 1 ms.
 */
const TICK_MS = 1
const NS_PER_MS = 1e6

setFlagsFromString('--expose-gc')
const collectGarbage = runInNewContext('gc') as () => void

const settings = Object.fromEntries(
  process.argv.slice(3).map((setting) => setting.split('=', 2) as [string, string]),
)
const broker = await EmbeddedBroker.start({ dataDirectory: process.argv[2]!, settings })

/**
 * The descriptor of this thread's scheduler statistics file (Linux only). Its first field is the thread's CPU
 * time in ns.
 */
const schedstat = openSync('/proc/thread-self/schedstat', 'r')
const text = Buffer.alloc(64)

function cpuNs(): number {
  const count = readSync(schedstat, text, 0, text.length, 0)
  return Number(text.toString('latin1', 0, count).split(' ')[0])
}

let beforeNs = cpuNs()
let iterationNsMax = 0

function sample(): void {
  const nowNs = cpuNs()
  iterationNsMax = Math.max(iterationNsMax, nowNs - beforeNs)
  beforeNs = nowNs
  setTimeout(sample, TICK_MS).unref()
}
sample()

console.log(JSON.stringify({ port: broker.port, httpUrl: broker.httpUrl }))
for await (const _line of createInterface(process.stdin)) {
  const residentBytes = process.memoryUsage().rss
  // The first collection frees buffers in the background, and the second waits for that.
  collectGarbage()
  collectGarbage()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  console.log(
    JSON.stringify({ turnMs: iterationNsMax / NS_PER_MS, residentBytes, liveBytes: heapUsed + arrayBuffers }),
  )
  beforeNs = cpuNs()
  iterationNsMax = 0
}
await broker.close()
process.exit(0)
