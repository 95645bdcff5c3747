import { mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { defineHarness } from '../../harness/define-harness.ts'
import { flag, integer, untimed, type Values } from '../../harness/options.ts'
import { startBroker } from '../../support/brokers/broker-process.ts'
import { median } from '../../support/checkers/statistics.ts'
import { runUnchecked } from '../../support/runtime/child-process.ts'
import { freePorts } from '../../support/runtime/free-ports.ts'
import { basic, cpuMsOf, peakMemoryMib, startSecuredBroker } from './secured-broker.ts'

const USER = 'fleet'
const FEW = 50
const SETTLE_SECONDS = 3
const RATIO_MIN = 0.8
const scriptOf = (isSecure: boolean) => `wrk.method = "POST"
wrk.body = '{"name":"api","key":"k"}'
wrk.headers["content-type"] = "application/json"
${isSecure ? `wrk.headers["authorization"] = "${basic(USER)}"` : ''}
`

async function start(isSecure: boolean) {
  if (isSecure) {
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

const OPTIONS = {
  seconds: integer('the duration of each measurement', 30),
  runs: integer('the number of measurements', 5),
  connections: integer(`the number of connections to compare with ${FEW}`, 10_000),
  secure: flag('use TLS, a password and ACLs; the handshakes are part of the measured time'),
  untimed,
}

export const harness = defineHarness({
  details: `Fails if wrk reports an error, or the median rate is below 80 % of the rate with ${FEW} connections.
Needs wrk and an open file limit of 20,000.`,
  options: OPTIONS,
  run,
})

async function run(options: Values<typeof OPTIONS>): Promise<boolean> {
  const directory = await mkdtemp(join(tmpdir(), 'millrace-wrk-'))
  const script = join(directory, 'check.lua')
  await writeFile(script, scriptOf(options.secure))
  const broker = await start(options.secure)

  async function wrk(connections: number, seconds: number) {
    const args = ['-t1', `-c${connections}`, `-d${seconds}s`, '--latency', '-s', script]
    const url = `${broker.url}/v1/limit-checks?domain=${USER}`
    const startMs = cpuMsOf(broker.pid)
    if (options.untimed) args.push('--timeout', '60s')
    const { stdout, stderr } = await runUnchecked('wrk', [...args, url], { timeoutMs: (seconds + 60) * 1000 })
    const rate = Number(/Requests\/sec:\s+([\d.]+)/.exec(stdout)?.[1])
    const eachUs = (1000 * (cpuMsOf(broker.pid) - startMs)) / Number(/(\d+) requests in/.exec(stdout)?.[1])
    return {
      report: `${stdout}${stderr}CPU time per request: ${eachUs.toFixed(0)} µs\n`,
      rate,
      hasErrors: /Socket errors|Non-2xx/.test(stdout),
    }
  }

  try {
    const { seconds } = options
    let hasErrors = false
    await wrk(FEW, Math.ceil(seconds / 5))
    const ratios: number[] = []
    let before = await wrk(FEW, Math.ceil(seconds / 2))
    for (let round = 0; round < options.runs; round++) {
      const many = await wrk(options.connections, seconds)
      // Closing the connections must not lower the next rate.
      await wrk(FEW, SETTLE_SECONDS)
      const after = await wrk(FEW, Math.ceil(seconds / 2))
      console.log(`${many.report}\n${after.report}`)
      ratios.push((2 * many.rate) / (before.rate + after.rate))
      if (before.hasErrors || many.hasErrors || after.hasErrors) hasErrors = true
      before = after
    }
    const [middle, ...all] = [median(ratios), ...ratios].map((ratio) => (ratio * 100).toFixed(0))
    console.log(
      `rate with ${options.connections} connections: ${middle} % of the rate with ${FEW} (${all.join(', ')})`,
    )
    console.log(`peak memory of the broker: ${await peakMemoryMib(broker.pid)} MiB`)
    return !hasErrors && (options.untimed || median(ratios) >= RATIO_MIN)
  } finally {
    await broker.stop()
    await rm(directory, { recursive: true, force: true })
  }
}
