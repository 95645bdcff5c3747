import { encryptionSettings } from '../../test/support/brokers/encryption-settings.ts'
import type { Row } from '../report/result.ts'
import type { Contender } from '../systems/broker-under-test.ts'
import { Samples } from './measurement-collector.ts'
import { measureTls } from './security.ts'
import type { Plan, Suite, SuiteOutput } from './suite.ts'

/** Many times the tail cache, so that the consumer reads from segment files. */
const BYTES = 1e9
const RATIO_MIN = 0.75

/** Measures produce and consume throughput over TLS, with and without encryption at rest. */
export const encryptionSuite: Suite = { name: 'encryption', title: 'Encryption at rest', run: runEncryption }

async function runEncryption(plan: Plan): Promise<SuiteOutput> {
  const { ours } = plan
  const encryption = encryptionSettings(plan.directory)
  const encrypted: Contender = {
    ...ours,
    name: `${ours.name}, encrypted`,
    start: (options) => ours.start({ ...options, settings: { ...options.settings, ...encryption } }),
  }
  const samples = new Samples()
  await measureTls(plan, samples, [encrypted, ours], BYTES)
  const compare = (what: string) => ({
    ours: samples.of(encrypted.name, what),
    theirs: samples.of(ours.name, what),
  })
  const rows = ['produce', 'consume'].flatMap((what): Row[] => [
    { what, unit: 'MB/s', ...compare(what), bars: [{ of: 'ratio', atLeast: RATIO_MIN }] },
    { what: `${what}, broker CPU`, unit: 's/GB', ...compare(`${what}, CPU`) },
  ])
  const notes = [
    'One client writes 1 GB in records of 1 KiB with acks=all, and then reads them from the start. The segments are in the page cache.',
  ]
  return { sections: [{ title: 'Over TLS', reference: 'without encryption', rows, notes }] }
}
