import { existsSync } from 'node:fs'
import { mkdir, readdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { run } from '../../test/support/runtime/child-process.ts'
import { benchCache } from './kafka.ts'

/** Rename this directory if you change `PACING`, so that the program is built again. */
const directory = join(benchCache, 'librdkafka-paced')
const program = join(directory, 'rdkafka_performance')
const STEP_MS = 300_000
const SOURCE_FILE = 'examples/rdkafka_performance.c'

/**
 * The branch that we add in front of the tool's own pacing, for latency loads of up to 1,000 records/s. The tool
 * busy-waits for a whole interval after each send. That takes one core from the brokers and misses the rate, so the
 * tool itself could saturate a run. This branch sleeps, and keeps to a schedule.
 */
const PACING = `if (latency_mode && rate_sleep >= 1000) {
  rd_ts_t due = cnt.t_start + (rd_ts_t)cnt.msgs * rate_sleep;
  do rd_kafka_poll(rk, due > rd_clock() ? 1 : 0);
  while (due > rd_clock());
} else `

/**
 * Builds rdkafka_performance from Debian's source package against the installed librdkafka. Uses private apt
 * lists, so it does not need root. Resolves to the program's path, or to why it is unavailable.
 */
export async function prepareRdkafkaPerformance(): Promise<{ program: string } | { missing: string }> {
  if (existsSync(program)) return { program }
  try {
    const library = await findLibrary()
    if (library === null) return { missing: 'librdkafka is not installed (apt-get install librdkafka1)' }
    await rm(directory, { recursive: true, force: true })
    await mkdir(join(directory, 'lists/partial'), { recursive: true })
    await fetchSource()
    await build(library)
    return { program }
  } catch (error) {
    const reason = error instanceof Error ? error.message.split('\n', 1)[0]! : String(error)
    return { missing: `rdkafka_performance could not be built: ${reason}` }
  }
}

async function findLibrary(): Promise<string | null> {
  const { stdout } = await run('/sbin/ldconfig', ['-p'])
  return /librdkafka\.so\.1 .*=> (\S+)/.exec(stdout)?.[1] ?? null
}

async function fetchSource(): Promise<void> {
  const release = await readFile('/etc/os-release', 'utf8')
  const codename = /^VERSION_CODENAME=(\w+)/m.exec(release)?.[1]
  if (codename === undefined || !/^ID=debian/m.test(release)) throw new Error('Debian is required')
  const sources = join(directory, 'sources.list')
  const options = '[signed-by=/usr/share/keyrings/debian-archive-keyring.gpg]'
  await writeFile(sources, `deb-src ${options} http://deb.debian.org/debian ${codename} main\n`)
  const settings = {
    'Dir::Etc::sourcelist': sources,
    'Dir::Etc::sourceparts': '-',
    'Dir::State::lists': join(directory, 'lists'),
    'Dir::Cache': directory,
    'APT::Sandbox::User': '',
  }
  const flags = Object.entries(settings).flatMap(([name, value]) => ['-o', `${name}=${value}`])
  await run('apt-get', ['-qq', ...flags, 'update'], { timeoutMs: STEP_MS })
  const source = ['-qq', ...flags, 'source', '--download-only', 'librdkafka']
  await run('apt-get', source, { timeoutMs: STEP_MS, directory })
  const archive = (await readdir(directory)).find((name) => /\.orig\.tar\.\w+$/.test(name))
  if (archive === undefined) throw new Error('the source package has no upstream archive')
  await mkdir(join(directory, 'source'))
  await run('tar', ['-xf', archive, '-C', 'source', '--strip-components=1'], { directory })
}

async function build(library: string): Promise<void> {
  const source = join(directory, 'source')
  const parts = (await readFile(join(source, SOURCE_FILE), 'utf8')).split(/(?=if \(rate_sleep\) \{)/)
  if (parts.length !== 2) throw new Error(`the pacing of the producer was not found in ${SOURCE_FILE}`)
  await writeFile(join(source, SOURCE_FILE), parts.join(PACING))
  await run('./configure', [], { timeoutMs: STEP_MS, directory: source })
  const arguments_ = ['-O2', '-w', '-Isrc', '-I.', SOURCE_FILE, '-o', program, library]
  await run('gcc', [...arguments_, '-lm', '-lpthread'], { timeoutMs: STEP_MS, directory: source })
}
