import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync } from 'node:fs'
import { join } from 'node:path'
import { packageRoot } from '../runtime/package-root.ts'

/** A third-party program that may not be installed. */
interface ExternalClient {
  readonly name: string
  /** The command to run, or null if not installed. */
  readonly command: string | null
  /** Whether to skip its tests. Always false with MILLRACE_REQUIRE_CLIENTS=1. */
  readonly missing: boolean
  /** The name, with an install hint if the program is missing. */
  readonly title: string
}

const PYTHONS = [process.env['MILLRACE_TEST_PYTHON'] ?? '/usr/bin/python3', 'python3']

export function findKcat(): ExternalClient {
  return describeClient('kcat', runs('kcat', ['-V']) ? 'kcat' : null, 'kcat')
}

export function findCurl(): ExternalClient {
  return describeClient('curl', runs('curl', ['--version']) ? 'curl' : null, 'curl')
}

export function findRedisServer(): ExternalClient {
  return describeClient('Redis', runs('redis-server', ['--version']) ? 'redis-server' : null, 'redis-server')
}

export function findRedisCli(): ExternalClient {
  return describeClient('redis-cli', runs('redis-cli', ['--version']) ? 'redis-cli' : null, 'redis-tools')
}

/** Finds the newest server of Debian's packages, which is not on the PATH. */
export function findPostgres(): ExternalClient {
  const root = '/usr/lib/postgresql'
  const versions = existsSync(root) ? readdirSync(root).sort((a, b) => Number(b) - Number(a)) : []
  const server = versions.map((version) => join(root, version, 'bin/postgres')).find(existsSync)
  return describeClient('PostgreSQL', server ?? null, 'postgresql')
}

/** Finds Debian's PgBouncer, which is on the PATH of root only. */
export function findPgBouncer(): ExternalClient {
  const command = '/usr/sbin/pgbouncer'
  return describeClient('PgBouncer', existsSync(command) ? command : null, 'pgbouncer')
}

/** Detects the JDK and Maven. */
export function findJava(): ExternalClient {
  const isInstalled = runs('javac', ['-version']) && runs('mvn', ['-v'])
  return describeClient('Java', isInstalled ? 'java' : null, 'default-jdk-headless maven')
}

export function findGo(): ExternalClient {
  return describeClient('Go', runs('go', ['version']) ? 'go' : null, 'golang-go')
}

/** Finds a Python interpreter that can import `module`. */
export function findPythonWith(module: string, debianPackage: string): ExternalClient {
  const python = PYTHONS.find((command) => runs(command, ['-c', `import ${module}`])) ?? null
  return describeClient(debianPackage, python, debianPackage)
}

/** Returns the path of a client program in `test/SUITE/clients`. */
export function clientProgram(name: string, suite = 'interop'): string {
  return join(packageRoot, 'test', suite, 'clients', name)
}

function describeClient(name: string, command: string | null, debianPackage: string): ExternalClient {
  const required = process.env['MILLRACE_REQUIRE_CLIENTS'] === '1'
  const title = command !== null ? name : `${name} (not installed: apt-get install ${debianPackage})`
  return { name, command, missing: command === null && !required, title }
}

const probeResults = new Map<string, boolean>()

/** Returns whether a command succeeds. The result is cached, because starting a JVM is slow. */
function runs(command: string, args: readonly string[]): boolean {
  const key = [command, ...args].join(' ')
  if (!probeResults.has(key))
    probeResults.set(key, spawnSync(command, args, { stdio: 'ignore' }).status === 0)
  return probeResults.get(key)!
}
