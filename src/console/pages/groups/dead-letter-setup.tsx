import type { Group } from '../../../../sdk/javascript/src/client.ts'
import { api, hasStatus } from '../../lib/api.ts'
import { cliCommand } from '../../lib/cli-command.ts'
import { useAllowed } from '../../lib/permissions.ts'
import { href } from '../../lib/router.ts'
import { useGet } from '../../lib/use-query.ts'
import { requireUnchanged } from '../../lib/versions.ts'
import { Action } from '../../ui/action.tsx'
import { CheckField, TextField } from '../../ui/fields.tsx'

const TOPIC_NAME = 'errors.deadletterqueue.topic.name'
const COPY_RECORD = 'errors.deadletterqueue.copy.record.enable'
const TOPIC_CONFIGS = { 'errors.deadletterqueue.group.enable': 'true' }

/** A link to a share group's dead letters or, if it has no dead-letter topic, the button that sets one up. */
export function DeadLetterSetup({ group }: { readonly group: Group }) {
  const params = { path: { type: 'group', name: group.key } } as const
  const { data } = useGet(
    '/v1/configs/{type}/{name}',
    useAllowed(['describe-configs', 'group', group.id]) ? params : null,
    { refreshMs: null },
  )
  if (data === undefined) return null
  const current = data.configs.find(({ name }) => name === TOPIC_NAME)?.value
  if (current)
    return (
      <a class="button" href={href(['dead-letters', current])}>
        View dead letters
      </a>
    )
  return (
    <Action
      label="Set up dead letters"
      description="Without a dead-letter topic, the group skips a record that is rejected or reaches the delivery limit. With one, you can inspect and redrive such records."
      permission={['alter-configs', 'group', group.id]}
      initial={{ name: `dlq.${group.topics[0] ?? ''}`, isCopied: true }}
      fields={({ bind }) => (
        <>
          <TextField
            label="Dead-letter topic"
            required
            hint='Created if it does not exist. By default, the name must start with "dlq."'
            {...bind('name')}
          />
          <CheckField
            label="Copy keys and values"
            hint="Copies outlast the source topic's retention, but every reader of the dead-letter topic can see them."
            {...bind('isCopied')}
          />
        </>
      )}
      command={({ name, isCopied }) =>
        [
          cliCommand('topic create', [name], {
            config: Object.entries(TOPIC_CONFIGS).map((pair) => pair.join('=')),
          }),
          cliCommand('config set', [
            'group',
            group.id,
            `${TOPIC_NAME}=${name}`,
            `${COPY_RECORD}=${isCopied}`,
          ]),
        ].join('\n')
      }
      submit={async ({ name, isCopied }) => {
        const { configs } = (await api.GET('/v1/configs/{type}/{name}', { params })).data
        requireUnchanged(configs.find((config) => config.name === TOPIC_NAME)?.value, current, name)
        await prepareTopic(name)
        await api.POST('/v1/configs/{type}/{name}', {
          params,
          body: { set: { [TOPIC_NAME]: name, [COPY_RECORD]: `${isCopied}` } },
        })
      }}
      success="Dead-letter topic set up"
    />
  )
}

async function prepareTopic(name: string): Promise<void> {
  try {
    await api.POST('/v1/topics', { body: { name, configs: TOPIC_CONFIGS } })
  } catch (error) {
    if (!hasStatus(error, 409)) throw error
    await api.POST('/v1/configs/{type}/{name}', {
      params: { path: { type: 'topic', name } },
      body: { set: TOPIC_CONFIGS },
    })
  }
}
