import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect } from 'vitest'
import { Child, run } from '../../support/runtime/child-process.ts'
import { packageRoot } from '../../support/runtime/package-root.ts'
import { eventually, type HostName, type Hosts } from './hosts.ts'

const PAGE = 'docs/operations/production.md'
const COMMAND_TIMEOUT_MS = 300_000
const DATABASE_URL = 'postgres://shop:secret@operator/shop'

/** Returns the commands in the first code block below a heading of the production page. */
export function commandsOf(heading: string): string[] {
  const section = readFileSync(join(packageRoot, PAGE), 'utf8').split(`\n## ${heading}\n`)[1]
  const block = /^```sh\n(.*?)\n```/ms.exec(section?.split('\n## ')[0] ?? '')
  if (block === null) throw new Error(`${PAGE} has no commands below '${heading}'`)
  return block[1]!.split('\n')
}

/** The operator's machine, which also runs the application, Prometheus and PostgreSQL. */
export class Operator {
  readonly #hosts: Hosts
  readonly #exports = new Set<string>()
  #writer: Child | null = null

  constructor(hosts: Hosts) {
    this.#hosts = hosts
  }

  /** Runs commands as if in one shell, and returns their output. Rejects at the first that fails. */
  async type(...commands: readonly string[]): Promise<string> {
    let output = ''
    for (const command of commands) {
      if (command.startsWith('export ')) this.#exports.add(command)
      else output += (await run(...this.#commandLine(command), { timeoutMs: COMMAND_TIMEOUT_MS })).stdout
    }
    return output
  }

  /** Runs the page's commands for the application and Prometheus, and starts to write. */
  async connect(commands: readonly string[], brokerCount: number): Promise<void> {
    await this.type(...commands.slice(0, -1))
    // The last command runs Prometheus in the foreground.
    const prometheus = new Child(...this.#commandLine(commands.at(-1)!))
    await eventually(async () => {
      expect(prometheus.process.exitCode, prometheus.stderr).toBeNull()
      const response = await this.type("curl -sS 'http://monitor.example:9090/api/v1/query?query=sum(up)'")
      expect(response).toContain(`,"${brokerCount}"]`)
    })
    await this.#hosts.copyIn('operator', join(packageRoot, 'test/deploy/systemd/ledger-writer.mjs'))
    await this.type('npm install ./millrace-client-*.tgz', 'millrace topic create ledger')
    this.startWriter()
    await this.expectProgress()
  }

  startWriter(): void {
    this.#writer = new Child(...this.#commandLine('node --env-file=shop.env ledger-writer.mjs'))
  }

  async stopWriter(): Promise<void> {
    this.#writer!.process.stdin!.end()
    await this.#writer!.exited
  }

  /** The numbers of the records that the brokers have acknowledged to the current writer. */
  acknowledged(): number[] {
    return this.#writer!.stdout.split('\n').slice(0, -1).map(Number)
  }

  /** Waits until more writes have been acknowledged. */
  async expectProgress(): Promise<void> {
    const count = this.acknowledged().length + 20
    await eventually(async () => {
      expect(this.acknowledged().length, this.#writer!.stderr.slice(-2000)).toBeGreaterThan(count)
    })
  }

  /** Checks that the topic has each of these records exactly once. */
  async expectStored(numbers = this.acknowledged()): Promise<void> {
    const lines = (await this.type('millrace consume ledger --exit-at-end')).trim().split('\n')
    const stored = lines.map((line) => (JSON.parse(line) as { number: number }).number)
    const distinct = new Set(stored)
    expect(numbers.filter((number) => !distinct.has(number))).toEqual([])
    expect(stored).toHaveLength(distinct.size)
  }

  /** Waits for a backup that has all earlier writes. Of the next two, the first may have begun already. */
  async expectBackup(repository: string): Promise<void> {
    const newest = async (): Promise<number> => {
      const list = await this.type(
        `sudo millrace backup list ${repository} --key-file millrace-security/backup.key --json`,
      )
      return (JSON.parse(list.trim().split('\n').at(-1)!) as { backup: number }).backup
    }
    const before = await eventually(newest)
    await eventually(async () => expect(await newest()).toBeGreaterThan(before + 1))
  }

  /** Adds a relay to a running installation, with the commands that `security init` prints. */
  async addOutbox(): Promise<void> {
    await this.#hosts.run(
      'operator',
      `cd /etc/postgresql/*/main
      echo "listen_addresses = '*'" >> postgresql.conf
      echo 'host all all samenet scram-sha-256' >> pg_hba.conf
      systemctl start postgresql
      runuser -u postgres -- psql -c "CREATE USER shop PASSWORD 'secret'" -c 'CREATE DATABASE shop OWNER shop'`,
    )
    await this.type(`export DATABASE_URL=${DATABASE_URL}`, 'millrace outbox schema | psql "$DATABASE_URL"')
    const printed = await this.type('millrace security init --outbox "$DATABASE_URL" 2>&1')
    await this.type(...[...printed.matchAll(/^ {2}(\S.*)$/gm)].map((match) => match[1]!))
    await this.type('millrace topic create invoices')
  }

  /** Commits a row to the outbox, and waits until a relay has published it exactly once. */
  async expectRelayed(key: string): Promise<void> {
    const row = `('record', 'invoices', '{"key": "${key}", "value": {"json": 1}}')`
    await this.type(
      `psql "$DATABASE_URL" <<'SQL'\nINSERT INTO millrace.outbox (kind, target, body) VALUES ${row}\nSQL`,
    )
    await eventually(async () => {
      const keys = await this.type(String.raw`millrace consume invoices --exit-at-end --format '%k\n'`)
      expect(keys.split('\n').filter((each) => each === key)).toHaveLength(1)
    })
  }

  /** Runs a host's install script again. */
  async install(host: HostName, nodeId: number): Promise<string> {
    return await this.type(`ssh ${host} sudo sh < millrace-security/install-${nodeId}.sh`)
  }

  #commandLine(command: string): [string, string[]] {
    return this.#hosts.commandLine(
      'operator',
      ['set -o pipefail', ...this.#exports, command].join('\n'),
      'admin',
    )
  }
}
