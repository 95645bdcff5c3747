import { copyFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Child } from '../runtime/child-process.ts'
import { freePorts } from '../runtime/free-ports.ts'
import { builtFile } from '../runtime/package-root.ts'
import { type BrokerProcess, killWhileStarting, startBroker } from './broker-process.ts'

/** The first backup can have several GB. */
export const BACKUP_MS_MAX = 240_000
/**
 * Keeps `backup schedule` at the normal CPU priority. In production it has a spare core. Here it shares the cores
 * with the brokers and the load, and would otherwise starve.
 */
const KEEP_PRIORITY =
  '--import=data:text/javascript,import os from "node:os"; import module from "node:module"; os.setPriority = () => {}; module.syncBuiltinESMExports()'

interface SiteOptions {
  readonly settings?: Readonly<Record<string, string>>
  /** Returns the configs that depend on the broker's Kafka port. */
  readonly listenersOf?: (port: number) => Readonly<Record<string, string>>
  /** The arguments with which Node.js runs `millrace`. Default: the local build. */
  readonly nodeArguments?: readonly string[]
  /** Default: a directory next to the data directory. */
  readonly repository?: string
  /** Environment variables of the commands. */
  readonly environment?: Readonly<Record<string, string>>
}

/** A broker process with its backup repository, and the commands that keep and promote its standbys. */
export class PrimarySite {
  readonly data: string
  readonly repository: string
  readonly port: number
  readonly http: string
  readonly #options: SiteOptions
  readonly #nodeArguments: readonly string[]
  readonly #children: Child[] = []
  #broker: BrokerProcess | null = null

  private constructor(data: string, [port, httpPort]: readonly number[], options: SiteOptions) {
    this.data = data
    this.repository = options.repository ?? `${data}-backups`
    this.port = port!
    this.http = `127.0.0.1:${httpPort}`
    this.#options = options
    this.#nodeArguments = options.nodeArguments ?? [builtFile('bin/millrace.cjs')]
  }

  /** Starts a broker on a new or promoted data directory. */
  static async start(data: string, options: SiteOptions = {}): Promise<PrimarySite> {
    const site = await PrimarySite.prepare(data, options)
    await site.startBroker()
    return site
  }

  /** Chooses the ports, but starts no broker. */
  static async prepare(data: string, options: SiteOptions): Promise<PrimarySite> {
    return new PrimarySite(data, await freePorts(2), options)
  }

  get #brokerOptions() {
    const settings = {
      ...this.#options.settings,
      ...this.#options.listenersOf?.(this.port),
      'http.listener': this.http,
    }
    const program = [process.execPath, ...this.#nodeArguments]
    return { dataDirectory: this.data, port: this.port, settings, program, readyMs: BACKUP_MS_MAX }
  }

  get bootstrap(): string {
    return `127.0.0.1:${this.port}`
  }

  async startBroker(): Promise<void> {
    this.#broker = await startBroker(this.#brokerOptions)
  }

  async killWhileStarting(afterMs: number): Promise<void> {
    await killWhileStarting(this.#brokerOptions, afterMs)
  }

  async killBroker(): Promise<void> {
    await this.#broker?.kill()
  }

  /** Starts a `millrace` command with JSON output. */
  run(...args: readonly string[]): Child {
    const environment = {
      ...this.#options.environment,
      MILLRACE_BOOTSTRAP: this.bootstrap,
      MILLRACE_HTTP: this.http,
    }
    const child = new Child(process.execPath, [KEEP_PRIORITY, ...this.#nodeArguments, ...args, '--json'], {
      environment,
    })
    this.#children.push(child)
    return child
  }

  /** Starts `backup schedule`, and resolves after its first backup. */
  async schedule(every: string): Promise<Child> {
    const child = this.run('backup', 'schedule', this.repository, '--every', every, '--keep-last', '2')
    await child.nextLine(BACKUP_MS_MAX)
    return child
  }

  /** Starts a follower, and resolves when the standby has a backup and the secrets key. */
  async follow(standby: string): Promise<Child> {
    const child = this.run('backup', 'restore', this.repository, '--data', standby, '--follow')
    await child.nextLine(BACKUP_MS_MAX)
    await copyFile(join(this.data, 'secrets.key'), join(standby, 'secrets.key'))
    return child
  }

  promote(standby: string): Child {
    return this.run('backup', 'promote', this.repository, '--data', standby, '--wait', '4m')
  }

  failOver(standby: string): Child {
    return this.run('backup', 'failover', this.repository, '--data', standby)
  }

  /** Kills the broker and all commands. */
  async kill(): Promise<void> {
    await Promise.all([this.killBroker(), ...this.#children.map((child) => child.kill('SIGKILL'))])
  }
}

/** Resolves to the JSON result of a command, and rejects if the command fails. */
export async function resultOf<Result>(child: Child): Promise<Result> {
  const { code, stdout, stderr } = await child.exited
  if (code !== 0)
    throw new Error(`${child.process.spawnargs.slice(2).join(' ')} exited with ${code}: ${stderr}`)
  return JSON.parse(stdout)
}
