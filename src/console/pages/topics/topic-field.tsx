import type { ComponentProps } from 'preact'
import { api } from '../../lib/api.ts'
import { useSuggestions } from '../../lib/use-query.ts'
import { TextField } from '../../ui/fields.tsx'

const NAME_LENGTH_MAX = 249
const SUGGESTIONS_MAX = 20

/** Returns the first topic names that contain `text`. */
export async function findTopics(text: string, signal: AbortSignal): Promise<string[]> {
  const query = { search: text.slice(0, NAME_LENGTH_MAX), limit: SUGGESTIONS_MAX }
  const { data } = await api.GET('/v1/topics', { params: { query }, signal })
  return data.topics.map(({ name }) => name)
}

/** A text field that suggests the names of existing topics, and also accepts any other name. */
export function TopicField({
  warnsIfUnknown,
  ...props
}: ComponentProps<typeof TextField> & { readonly warnsIfUnknown?: boolean }) {
  const data = useSuggestions('topic', props.value, findTopics)
  const isUnknown = data !== undefined && data.length < SUGGESTIONS_MAX && !data.includes(props.value)
  const isName = props.value !== '' && !props.value.endsWith('*')
  const hint =
    warnsIfUnknown && isName && isUnknown
      ? 'No topic with this name was found. Check the spelling.'
      : props.hint
  return <TextField {...props} hint={hint} suggestions={data ?? []} />
}
