import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { startBroker } from '../support/broker-process.ts'
import { outcomeOf } from '../support/child.ts'
import { freePorts } from '../support/free-ports.ts'
import { median } from '../support/statistics.ts'
import { basic, cpuMsOf, peakMemoryMib, startSecuredBroker } from './secured-broker.ts'

/** Compares the rate of HTTP limit checks over many keep-alive connections with the rate over 50. Needs wrk. */
const { values } = parseArgs({
  options: {
    seconds: { type: 'string', default: '30' },
    rounds: { type: 'string', default: '5' },
    connections: { type: 'string', default: '10000' },
    secure: { type: 'boolean', default: false },
    help: { type: 'boolean', default: false },
  },
})
if (values.help) {
  console.log(`npm run hostile:connections -- [--seconds 30] [--rounds 5] [--connections 10000] [--secure]

Alternates wrk between 50 connections and many. --secure uses TLS, a password and ACLs; the handshakes are part of the
measured time. Fails if wrk reports an error, or the median rate is below 80 %. Needs an open file limit of 20,000.`)
  process.exit(0)
}

const USER = 'fleet'
const FEW = '50'
const SETTLE_SECONDS = 3
const RATIO_MIN = 0.8
const SCRIPT = `wrk.method = "POST"
wrk.body = '{"name":"api","key":"k"}'
wrk.headers["content-type"] = "application/json"
${values.secure ? `wrk.headers["authorization"] = "${basic(USER)}"` : ''}
`

async function start() {
  if (values.secure) {
    const { ports, pid, stop } = await startSecuredBroker([USER])
    return { url: `https://127.0.0.1:${ports.http}`, pid, stop }
  }
  const address = `127.0.0.1:${(await freePorts(1))[0]}`
  const { pid, stop } = await startBroker({ settings: { 'http.listener': address } })
  await fetch(`http://${address}/v1/limits/api?domain=${USER}`, {
    method: 'PUT',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify({ limit: 1e9, window: '1s' }),
  })
  return { url: `http://${address}`, pid, stop }
}

const directory = await mkdtemp(join(tmpdir(), 'millrace-wrk-'))
const script = join(directory, 'check.lua')
await writeFile(script, SCRIPT)
const broker = await start()

async function wrk(connections: string, seconds: number) {
  const args = ['-t1', `-c${connections}`, `-d${seconds}s`, '--latency', '-s', script]
  const url = `${broker.url}/v1/limit-checks?domain=${USER}`
  const startMs = cpuMsOf(broker.pid)
  const { stdout, stderr } = await outcomeOf('wrk', [...args, url], { timeoutMs: (seconds + 60) * 1000 })
  const rate = Number(/Requests\/sec:\s+([\d.]+)/.exec(stdout)?.[1])
  const eachUs = (1000 * (cpuMsOf(broker.pid) - startMs)) / Number(/(\d+) requests in/.exec(stdout)?.[1])
  return {
    report: `${stdout}${stderr}CPU time per request: ${eachUs.toFixed(0)} µs\n`,
    rate,
    hasErrors: /Socket errors|Non-2xx/.test(stdout),
  }
}

try {
  const seconds = Number(values.seconds)
  await wrk(FEW, Math.ceil(seconds / 5))
  const ratios: number[] = []
  let before = await wrk(FEW, Math.ceil(seconds / 2))
  for (let round = 0; round < Number(values.rounds); round++) {
    const many = await wrk(values.connections, seconds)
    // Closing the connections must not lower the next rate.
    await wrk(FEW, SETTLE_SECONDS)
    const after = await wrk(FEW, Math.ceil(seconds / 2))
    console.log(`${many.report}\n${after.report}`)
    ratios.push((2 * many.rate) / (before.rate + after.rate))
    if (before.hasErrors || many.hasErrors || after.hasErrors) process.exitCode = 1
    before = after
  }
  const [middle, ...all] = [median(ratios), ...ratios].map((ratio) => (ratio * 100).toFixed(0))
  console.log(
    `rate with ${values.connections} connections: ${middle} % of the rate with ${FEW} (${all.join(', ')})`,
  )
  console.log(`peak memory of the broker: ${await peakMemoryMib(broker.pid)} MiB`)
  if (!(median(ratios) >= RATIO_MIN)) process.exitCode = 1
} finally {
  await broker.stop()
  await rm(directory, { recursive: true, force: true })
}
process.exit()
