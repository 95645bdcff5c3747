import { existsSync, readFileSync } from 'node:fs'
import { mkdir, mkdtemp, readdir, rename, rm } from 'node:fs/promises'
import { homedir } from 'node:os'
import { join } from 'node:path'
import { type RunOptions, run } from '../runtime/child-process.ts'
import { packageRoot } from '../runtime/package-root.ts'
import { CONFLUENT_KAFKA_VERSION, GO_CLIENTS } from './client-versions.ts'
import { findPythonWith } from './external-clients.ts'

const ARTIFACT = 'org.openapitools:openapi-generator-cli'
const cache = join(process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'), 'millrace-interop')
const FETCH_MS = 60_000
const JAVA_MS = 120_000
/** Turns off the optimizing JIT compiler, which takes half the run time of a short Java program. */
export const JVM_FAST_START_FLAGS = ['-XX:TieredStopAtLevel=1', '-XX:+UseSerialGC']

/** Warnings that openapi-generator logs for every OpenAPI 3.1 document. */
const EXPECTED_WARNINGS =
  /3\.1 support is still in beta|Failed to get the schema name: null|Default to typing\.Any/

/** Thrown if a download from a package registry fails. */
export class DownloadError extends Error {}

/** Downloads openapi-generator from Maven Central, unless cached. Resolves to the path of its jar. */
export async function fetchGenerator(version: string): Promise<string> {
  const directory = await cachedDirectory(`generator-${version}`, (path) =>
    maven('dependency:copy', `-Dartifact=${ARTIFACT}:${version}`, `-DoutputDirectory=${path}`),
  )
  return join(directory, `openapi-generator-cli-${version}.jar`)
}

/**
 * The Java generator cannot copy some request examples into its own docs. The generated code is not affected.
 */
const UNUSED_EXAMPLE = /Ignoring complex example on request body/

/** Runs openapi-generator. Resolves to its unexpected warnings and errors. */
export async function generateClient(jar: string, args: readonly string[]): Promise<readonly string[]> {
  const sources = '--global-property=apiTests=false,modelTests=false,apiDocs=false,modelDocs=false'
  const command = [...JVM_FAST_START_FLAGS, '-jar', jar, ...args, sources]
  const { stdout, stderr } = await run('java', command, { timeoutMs: JAVA_MS })
  return `${stdout}${stderr}`
    .split('\n')
    .filter((line) => /WARN|ERROR/.test(line) && !EXPECTED_WARNINGS.test(line) && !UNUSED_EXAMPLE.test(line))
}

/** Compiles the client in a directory, and a program that uses it. Resolves to the class path of both. */
export async function compileJava(client: string, version: string, program: string): Promise<string> {
  const libraries = await cachedDirectory(`java-${version}`, (path) =>
    maven('-f', join(client, 'pom.xml'), 'dependency:copy-dependencies', `-DoutputDirectory=${path}`),
  )
  const classes = join(client, 'classes')
  const parts = await readdir(join(client, 'src/main/java'), { recursive: true })
  const sources = parts
    .filter((path) => path.endsWith('.java'))
    .map((path) => join(client, 'src/main/java', path))
  const flags = [...JVM_FAST_START_FLAGS.map((flag) => `-J${flag}`), '-proc:none', '-nowarn', '-d', classes]
  await run('javac', [...flags, '-cp', join(libraries, '*'), program, ...sources], { timeoutMs: JAVA_MS })
  return `${classes}:${join(libraries, '*')}`
}

/**
 * Installs the dependencies of a generated Python client. Resolves to a PYTHONPATH that includes the client.
 */
export async function preparePython(client: string, version: string, python: string): Promise<string> {
  const requirements = ['-r', join(client, 'requirements.txt')]
  return `${client}:${await fetchFromPypi(`python-${version}`, requirements, python)}`
}

/** Installs packages from PyPI, unless cached under `name`. Resolves to their directory. */
export async function fetchFromPypi(
  name: string,
  requirements: readonly string[],
  python: string,
): Promise<string> {
  return cachedDirectory(`${name}-${await cacheTagOf(python)}`, async (path) => {
    const install = ['-m', 'pip', 'install', '--quiet', '--target', path, ...requirements]
    await run(python, install, { timeoutMs: FETCH_MS })
  })
}

/**
 * Resolves to a Python interpreter with a current confluent-kafka, or to null if pip is not installed.
 *
 * Use it for tests that move leaders. Debian's librdkafka 2.0 ignores leader epochs, so a stale Metadata
 * response can leave a partition on its former leader forever (librdkafka issue 3399).
 */
export async function fetchConfluentPython(): Promise<string | null> {
  const { command, missing } = findPythonWith('pip', 'python3-pip')
  if (missing) return null
  const python = command ?? 'python3'
  const name = `confluent-venv-${CONFLUENT_KAFKA_VERSION}-${await cacheTagOf(python)}`
  const directory = await cachedDirectory(name, async (path) => {
    await run(python, ['-m', 'venv', '--without-pip', path])
    const install = ['--python', path, 'install', '--quiet', `confluent-kafka==${CONFLUENT_KAFKA_VERSION}`]
    await run(python, ['-m', 'pip', ...install], { timeoutMs: FETCH_MS })
  })
  return join(directory, 'bin/python')
}

/** Returns the implementation and version of an interpreter, such as `cpython-311`. */
async function cacheTagOf(python: string): Promise<string> {
  return (await run(python, ['-c', 'import sys; print(sys.implementation.cache_tag)'])).stdout.trim()
}

/** Downloads one of Kafka's Java libraries from Maven Central, unless cached. Resolves to its class path. */
export async function fetchJavaClient(
  library: 'kafka-clients' | 'kafka-streams' = 'kafka-clients',
): Promise<string> {
  const pom = join(packageRoot, `test/interop/clients/${library}.pom.xml`)
  const [, version] = /<version>(.+?)<\/version>/.exec(readFileSync(pom, 'utf8'))!
  const directory = await cachedDirectory(`${library}-${version}`, (path) =>
    maven('-f', pom, 'dependency:copy-dependencies', `-DoutputDirectory=${path}`),
  )
  return join(directory, '*')
}

/** Downloads a client into a cached Go module. Resolves to the options for running `go` in that module. */
export async function fetchGoClient(name: keyof typeof GO_CLIENTS = 'franz-go'): Promise<RunOptions> {
  const client = GO_CLIENTS[name]
  // Module files are read-only by default, which would prevent cleanup after a failed download.
  const optionsFor = (directory: string): RunOptions => ({
    directory,
    environment: {
      GOMODCACHE: join(directory, 'modules'),
      GOCACHE: join(directory, 'build'),
      GOFLAGS: '-modcacherw -buildvcs=false',
      CGO_ENABLED: '0',
    },
  })
  const module = await cachedDirectory(`${name}-v${client.version}`, async (path) => {
    const options = { ...optionsFor(path), timeoutMs: FETCH_MS }
    await run('go', ['mod', 'init', 'hello'], options)
    await run('go', ['get', `${client.path}@v${client.version}`], options)
  })
  return optionsFor(module)
}

async function maven(...args: readonly string[]): Promise<void> {
  await run('mvn', ['-q', '-B', ...args], { timeoutMs: FETCH_MS })
}

/** Returns a directory in the cache, and fills it with `fetchTo` on first use. */
async function cachedDirectory(name: string, fetchTo: (path: string) => Promise<void>): Promise<string> {
  const directory = join(cache, name)
  if (existsSync(directory)) return directory
  await mkdir(cache, { recursive: true })
  const part = await mkdtemp(`${directory}.part-`)
  try {
    await fetchTo(part)
  } catch (error) {
    await rm(part, { recursive: true, force: true })
    const [reason] = String(error).split('\n', 1)
    throw new DownloadError(`${name} could not be fetched: ${reason}`)
  }
  // A concurrent run may have created the directory first.
  await rename(part, directory).catch(() => rm(part, { recursive: true, force: true }))
  return directory
}
