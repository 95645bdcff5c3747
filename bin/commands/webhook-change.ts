import type { Command } from 'commander'
import { BrokerHttp, type ChangeOptions } from '../broker-http.ts'
import { rightOf } from '../counter-http.ts'
import { EXIT_OK } from '../exit-code.ts'
import type { Io } from '../io.ts'
import { parseLength } from '../lock-http.ts'
import { blockedText, given, type ShownWebhook, webhookPath } from '../webhook-http.ts'
import type { Wiring } from '../wiring.ts'
import { showSecret } from './webhook-add.ts'

/** Something that is done with webhooks that are there. */
interface Deed {
  readonly name: string
  readonly description: string
  readonly method: string
  /** The end of the path. */
  readonly path: string
  readonly done: string
}

const DEEDS: readonly Deed[] = [
  {
    name: 'pause',
    description: 'pause webhook delivery',
    method: 'POST',
    path: '/pause',
    done: 'paused',
  },
  {
    name: 'resume',
    description: 'resume paused or disabled webhooks from where they stopped',
    method: 'POST',
    path: '/resume',
    done: 'resumed',
  },
  { name: 'delete', description: 'delete webhooks', method: 'DELETE', path: '', done: 'deleted' },
]

async function webhookChange(
  io: Io,
  json: boolean,
  { name, method, path, done }: Deed,
  ids: readonly string[],
  options: ChangeOptions,
): Promise<number> {
  const http = new BrokerHttp(io, options)
  for (const id of ids) {
    const answer = rightOf(await http.askJson(method, webhookPath(id, path)))
    const blocked = name === 'resume' ? blockedText(answer as ShownWebhook) : null
    if (json) await io.out(`${JSON.stringify(answer)}\n`)
    else io.note(blocked ?? `${done} webhook ${id}`)
  }
  return EXIT_OK
}

interface RotateOptions extends ChangeOptions {
  readonly secret?: string
  readonly grace?: number
}

/** `webhook rotate`: gives a webhook a new secret. */
async function webhookRotate(
  io: Io,
  json: boolean,
  id: string,
  { secret, grace, ...options }: RotateOptions,
): Promise<number> {
  const body = given({ secret, grace_ms: grace })
  const shown = rightOf(
    await new BrokerHttp(io, options).askJson('POST', webhookPath(id, '/rotate'), body),
  ) as ShownWebhook
  if (json) {
    await io.out(`${JSON.stringify(shown)}\n`)
    return EXIT_OK
  }
  const until = shown.secrets[1]?.until
  io.note(
    `rotated the secret of webhook ${id}${until ? `; requests are also signed with the previous secret until ${until}` : ''}`,
  )
  // Whoever has given it knows it.
  if (secret === undefined) await showSecret(io, shown.secret!)
  return EXIT_OK
}

/** The commands that change webhooks. `begin` makes one of them, with the options of all its like. */
export function webhookChangeCommands(begin: (words: string) => Command, wiring: Wiring): void {
  for (const deed of DEEDS) {
    const command = begin(`${deed.name} <name...>`)
      .description(deed.description)
      .action((ids: string[], options: ChangeOptions) =>
        wiring.local(command, (io, json) => webhookChange(io, json, deed, ids, options)),
      )
    wiring.example(command, `millrace webhook ${deed.name} shop`)
  }
  const rotate = begin('rotate <name>')
    .description("rotate a webhook's signing secret")
    .option('--secret <secret>', 'new webhook signing secret (default: generate one)')
    .option(
      '--grace <duration>',
      'how long to keep signing webhook requests with the previous secret as well (default: 1d)',
      parseLength,
    )
    .action((id: string, options: RotateOptions) =>
      wiring.local(rotate, (io, json) => webhookRotate(io, json, id, options)),
    )
  wiring.example(rotate, 'millrace webhook rotate shop --grace 7d')
}
