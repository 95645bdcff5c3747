import { runJson } from '../../test/support/runtime/child-process.ts'
import { builtFile } from '../../test/support/runtime/package-root.ts'
import type { ServiceOutcome, ServiceTask } from '../load/service-framework-main.ts'
import { Samples } from './measurement-collector.ts'
import type { Plan, Suite, SuiteOutput } from './suite.ts'

const CLIENTS = 50
const SECONDS = 8
const KEYS = 1_000_000
const RUNS_MAX = 3
const TIMEOUT_MS = 300_000
const COMMANDS_MIN = 40_000
const REPLAY_SECONDS_MAX = 5

/** Measures the service framework: durable command throughput and replay time of one state machine. */
export const servicesSuite: Suite = { name: 'services', title: 'Service framework', run: runServices }

async function runServices(plan: Plan): Promise<SuiteOutput> {
  const samples = new Samples()
  const runs = Math.min(plan.runs, RUNS_MAX)
  const task: ServiceTask = {
    directory: plan.directory,
    clients: CLIENTS,
    seconds: SECONDS * plan.scale,
    keys: KEYS * plan.scale,
  }
  for (let run = 0; run < runs; run++) {
    plan.log(`services: run ${run + 1} of ${runs}`)
    const args = [builtFile('bench/load/service-framework-main.js'), JSON.stringify(task)]
    const [outcome] = await runJson<ServiceOutcome>(process.execPath, args, { timeoutMs: TIMEOUT_MS })
    const { commandsPerSecond, cpuPerCommand, p99Ms, replaySeconds } = outcome!
    samples.add('one', 'commands', commandsPerSecond)
    samples.add('one', 'cpu', cpuPerCommand)
    samples.add('one', 'p99', p99Ms)
    samples.add('one', 'replay', replaySeconds)
  }
  const row = (what: string, unit: string, name: string) => ({ what, unit, ours: samples.of('one', name) })
  return {
    sections: [
      {
        title: 'One state machine',
        reference: null,
        rows: [
          {
            ...row(`${CLIENTS} clients, one command in flight each`, 'commands/s', 'commands'),
            bars: [{ of: 'value', atLeast: COMMANDS_MIN }],
          },
          row('CPU', 'µs/command', 'cpu'),
          row('latency, p99', 'ms', 'p99'),
          {
            ...row('startup with a million keys', 's', 'replay'),
            bars: [{ of: 'value', atMost: REPLAY_SECONDS_MAX }],
          },
        ],
        notes: [
          'A word count service with one state machine, called in-process. Each response waits until the count is durable. ' +
            `${runs} runs of ${SECONDS} s.`,
        ],
      },
    ],
  }
}
