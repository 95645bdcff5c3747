import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { Child, run } from '../../support/runtime/child-process.ts'
import { builtFile } from '../../support/runtime/package-root.ts'
import { testDirectory } from '../../support/runtime/test-directory.ts'
import { createNetwork } from '../chaos/linux-namespaces.ts'

const NAMES = ['a.example', 'b.example', 'c.example', 'd.example']
const COMMAND_MS = 180_000

export type Machines = readonly [Machine, Machine, Machine, Machine]

/** A host with its own name, network and /var/lib, on which the commands of the docs run unchanged. */
export class Machine {
  readonly #name: string
  readonly #prefix: readonly string[]
  readonly #setup: string
  #startCommand = ''
  #broker: Child | null = null

  /** Creates the machines, which share a home directory. The program must have been started by `runInNamespace`. */
  static createAll(): Machines {
    const network = createNetwork(NAMES.length)
    const home = testDirectory()
    const hosts = NAMES.map((name, index) => `${network.hostOf(index + 1)} ${name}\n`)
    writeFileSync(join(home, 'hosts'), `127.0.0.1 localhost\n${hosts.join('')}`)
    const launcher = `#!/bin/sh\nexec '${process.execPath}' '${builtFile('bin/millrace.cjs')}' "$@"\n`
    writeFileSync(join(home, 'millrace'), launcher, { mode: 0o755 })
    const create = (index: number) => new Machine(NAMES[index]!, network.commandPrefix(index + 1), home)
    return [create(0), create(1), create(2), create(3)]
  }

  private constructor(name: string, networkPrefix: readonly string[], home: string) {
    mkdirSync(join(home, name))
    this.#name = name
    this.#prefix = [...networkPrefix, 'unshare', '--mount', '--uts', 'sh', '-ec']
    this.#setup = `cd '${home}'; export HOME="$PWD" PATH="$PWD:$PATH"; hostname ${name}
      mount --bind hosts /etc/hosts; mount --bind ${name} /var/lib; [ ! -e .profile ] || . ./.profile\n`
  }

  /** Runs a shell script, and resolves to its stdout and stderr. Rejects if a command fails. */
  async run(script: string): Promise<string> {
    console.log(`${this.#name}$ ${script}`)
    // `timeout` also ends the shell's children, which would keep its output open.
    const args = [`${COMMAND_MS / 1000}`, ...this.#prefix, `${this.#setup}exec 2>&1\n${script}`]
    const { stdout } = await run('timeout', args, { timeoutMs: 2 * COMMAND_MS })
    console.log(stdout.slice(-1500).trimEnd())
    return stdout
  }

  /** Checks that a command fails with this message. */
  async fails(command: string, message: RegExp): Promise<void> {
    assert.match(await this.run(`! ${command}`), message)
  }

  /** Starts the machine's broker, by default with its previous command. */
  start(command = this.#startCommand): this {
    console.log(`${this.#name}$ ${command} &`)
    this.#startCommand = command
    const [program, ...args] = [...this.#prefix, `${this.#setup}exec ${command} --json`]
    this.#broker = new Child(program!, args)
    this.#broker.process.stderr!.on('data', (text: string) =>
      console.error(text.trimEnd().replace(/^/gm, `${this.#name}: `)),
    )
    return this
  }

  async ready(): Promise<void> {
    await this.#broker!.waitFor('stdout', /"port"/, COMMAND_MS)
  }

  async logs(pattern: RegExp): Promise<void> {
    await this.#broker!.waitFor('stderr', pattern, COMMAND_MS)
  }

  async stop(signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
    await this.#broker!.kill(signal)
  }

  /** Kills the broker, and empties its data directory. */
  async loseDisk(): Promise<void> {
    await this.stop('SIGKILL')
    await this.run('find /var/lib/millrace -mindepth 1 -delete')
  }
}
