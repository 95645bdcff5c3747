import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { uniqueName } from '../../test/support/data/unique-names.ts'
import { MILLRACE_CLI, shellCpuMs } from '../load/shell-cpu.ts'
import type { Row } from '../report/result.ts'
import { RunningPeer } from '../systems/running-broker.ts'
import { Samples } from './measurement-collector.ts'
import type { Plan, Suite, SuiteOutput } from './suite.ts'

const WORKLOADS = [
  { recordBytes: 100, count: 500_000 },
  { recordBytes: 50_000, count: 2_000 },
]

/** The arguments of `millrace`, and those with which kcat does the same. */
const VARIANTS = [
  ['consume --exit-at-end', '-C -e'],
  [`consume --exit-at-end --format '%p %o %k %v\\n'`, `-C -e -f '%p %o %k %s\\n'`],
  ['consume --exit-at-end --json', '-C -e -J'],
  ['produce', '-P'],
  ['produce --key-separator :', '-P -K :'],
  ['produce --compression lz4', '-P -z lz4'],
  ['produce --compression zstd', '-P -z zstd'],
] as const

/** Compares the CPU time of `millrace produce` and `millrace consume` with kcat's. Needs kcat. */
export const cliRecordsSuite: Suite = {
  name: 'cli-records',
  title: 'Produce and consume commands',
  isWithoutKafka: true,
  run,
}

/** Returns what a command costs for `count` lines, beyond its cost for one line. */
type Measure = (command: (topic: string) => string) => Promise<number>

async function prepare(
  plan: Plan,
  broker: RunningPeer,
  recordBytes: number,
  count: number,
): Promise<Measure> {
  const line = (id: number) =>
    `${`u${id}:${JSON.stringify({ id, user: `u${id}`, pad: '' })}`.padEnd(recordBytes, 'x')}\n`
  const inputs = [1, count].map((length) => ({
    length,
    topic: uniqueName('lines'),
    file: join(plan.directory, `lines-${length}`),
  }))
  for (const { length, topic, file } of inputs) {
    await writeFile(file, Array.from({ length }, (_, id) => line(id)).join(''))
    await broker.createTopic(topic, 4)
    await shellCpuMs(`kcat -b ${broker.bootstrap} -P -K : -t ${topic} < '${file}'`)
  }
  return async (command) => {
    const costsMs: number[] = []
    for (const { topic, file } of inputs) costsMs.push(await shellCpuMs(`${command(topic)} < '${file}'`))
    return costsMs[1]! - costsMs[0]!
  }
}

async function run(plan: Plan): Promise<SuiteOutput> {
  const rows: Row[] = []
  const samples = new Samples()
  for (const { recordBytes, count: fullCount } of WORKLOADS) {
    const count = Math.ceil(fullCount * plan.scale)
    const broker = await RunningPeer.start(plan.ours, plan.directory)
    try {
      const measure = await prepare(plan, broker, recordBytes, count)
      for (const [ours, theirs] of VARIANTS) {
        const what = `${ours}, ${count} records of ${recordBytes} bytes`
        for (let run = 0; run < plan.runs; run++) {
          samples.add(
            'ours',
            what,
            await measure((topic) => `${MILLRACE_CLI} ${ours} ${topic} -b ${broker.bootstrap}`),
          )
          samples.add(
            'kcat',
            what,
            await measure((topic) => `kcat ${theirs} -t ${topic} -b ${broker.bootstrap}`),
          )
        }
        rows.push({
          what,
          unit: 'ms',
          ...samples.figures(what, 'ours', 'kcat'),
          bars: [{ of: 'ratio', atMost: 3 }],
        })
      }
    } finally {
      await broker.remove()
      await rm(join(plan.directory, `lines-${count}`), { force: true })
    }
  }
  const notes = ['CPU time of all threads of the client, minus that of the same command for one record.']
  return { sections: [{ title: 'CPU time of the command', reference: 'kcat', rows, notes }] }
}
