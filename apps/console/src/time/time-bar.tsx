import { ChevronLeftIcon, ChevronRightIcon, PauseIcon, PlayIcon } from '@primer/octicons-react';
import * as Slider from '@radix-ui/react-slider';
import { useMutation, useQueryClient } from '@tanstack/react-query';
import { type CSSProperties, type ReactNode, useEffect, useRef, useState } from 'react';
import { useInterval } from '../api/changes';
import { type Commit, listing, useRead } from '../api/reads';
import { useSession } from '../api/session';
import { navigate, type Route, useRoute } from '../shell/route';
import { clock, dayAndClock } from '../values/format';
import { IconButton } from '../widgets/controls';
import { Problem } from '../widgets/notices';

const PLAY_MS = 250;
const TICK_MS = 25;
/** A read of the past can scan many newer objects. Playback rests this many times its duration, to leave time for writes. */
const REST_FACTOR = 8;
const MAX_REST_MS = 3_000;
/** Safari allows ten changes of the address per second. */
const DRAG_MS = 120;

/** The slider has one stop for each of these commits, and a last one for the present. */
interface Props {
  readonly commits: readonly Commit[];
}

export function TimeBar({ commits, children }: Props & { children: ReactNode }) {
  const { at, from } = useRoute();
  const step = useStep();
  const labels = new Set([0, 1, 2, 3].map((quarter) => commits[Math.floor((quarter * commits.length) / 4)]!));
  return (
    <section className="card stack time-bar" aria-label="Timeline">
      <div className="row wrap">
        <Play commits={commits} />
        <IconButton icon={ChevronLeftIcon} label="Previous change" onClick={() => step.mutate('back')} />
        <IconButton
          icon={ChevronRightIcon}
          label="Next change"
          disabled={at === undefined}
          onClick={() => step.mutate('forward')}
        />
        <span className="moments row wrap">
          {from !== undefined && (
            <>
              <Moment seq={from} /> to
            </>
          )}
          {at === undefined ? <span className="badge dot good">Now</span> : <Moment seq={at} />}
        </span>
        {children}
      </div>
      <TimeSlider commits={commits} />
      <small className="axis">
        {[...labels].map(({ commit_seq, ts }) => (
          <span key={commit_seq}>{(isToday(ts) ? clock : dayAndClock)(ts)}</span>
        ))}
        <button className="link" onClick={() => navigate({ at: undefined })}>
          Now
        </button>
      </small>
      <Problem error={step.error} />
    </section>
  );
}

const isToday = (ts: string): boolean => new Date(ts).toDateString() === new Date().toDateString();

/** Returns whether the read of a moment is in progress. Another moment would cancel it before anything is drawn. */
function useIsBusy(): () => boolean {
  const queries = useQueryClient();
  return () => queries.isFetching({ predicate: ({ state }) => state.status === 'pending' }) > 0;
}

function Moment({ seq }: { seq: number }) {
  const { ns } = useRoute();
  const ts = useRead(['moment', ns, seq], (client) => client.namespace(ns).timeline({ atSeq: seq })).data?.at
    .ts;
  return (
    <span>
      <strong>{ts && dayAndClock(ts)}</strong> <span className="muted">#{seq}</span>
    </span>
  );
}

/** Moves by exactly one commit, also between the stops of the slider. */
function useStep() {
  const { ns, at } = useRoute();
  const { client } = useSession();
  return useMutation({
    mutationFn: (direction: 'back' | 'forward') =>
      listing<Commit>(
        client,
        ns,
        'commits',
        direction === 'back'
          ? { to_seq: at, select: 'newest', limit: 2 }
          : { from_seq: (at ?? 0) + 1, limit: 1 },
      ),
    onSuccess: ({ items }) => navigate({ at: items[0]?.commit_seq }, 'replace'),
  });
}

function Play({ commits }: Props) {
  const { at, from } = useRoute();
  const [isPlaying, setIsPlaying] = useState(false);
  const isBusy = useIsBusy();
  const restMs = useRef(PLAY_MS);
  useInterval(() => {
    if (!isPlaying) return;
    restMs.current = Math.min(MAX_REST_MS, restMs.current + (isBusy() ? REST_FACTOR : -1) * TICK_MS);
    if (restMs.current > 0) return;
    restMs.current = PLAY_MS;
    const next = commits.find(({ commit_seq }) => commit_seq > (at ?? Infinity));
    setIsPlaying(next !== undefined);
    navigate({ at: next?.commit_seq }, 'replace');
  }, TICK_MS);
  const toggle = () => {
    if (!isPlaying && at === undefined) navigate({ at: from ?? commits[0]?.commit_seq }, 'replace');
    setIsPlaying(!isPlaying);
  };
  return (
    <IconButton
      className="icon primary"
      icon={isPlaying ? PauseIcon : PlayIcon}
      label={isPlaying ? 'Pause' : 'Play'}
      onClick={toggle}
    />
  );
}

function TimeSlider({ commits }: Props) {
  const route = useRoute();
  // The thumbs follow the pointer at once, and the route follows them as fast as the reads complete.
  const [dragged, setDragged] = useState<Pick<Route, 'from' | 'at'>>();
  const { from, at } = dragged ?? route;
  const isBusy = useIsBusy();
  useInterval(() => dragged && !isBusy() && navigate(dragged, 'replace'), DRAG_MS);
  useEffect(() => {
    if (from === route.from && at === route.at) setDragged(undefined);
  });

  const stopOf = (seq: number | undefined) =>
    seq === undefined
      ? commits.length
      : Math.max(
          0,
          commits.findLastIndex((one) => one.commit_seq <= seq),
        );
  const positions = from === undefined ? [at] : [from, at];
  const onChange = (stops: number[]) => {
    const moved = stops.map((stop, index) =>
      stop === stopOf(positions[index]) ? positions[index] : commits[stop]?.commit_seq,
    );
    setDragged({ from: moved.at(-2), at: moved.at(-1) });
  };
  return (
    <Slider.Root
      key={positions.length}
      className="slider"
      max={commits.length}
      minStepsBetweenThumbs={1}
      value={positions.map(stopOf)}
      onValueChange={onChange}
    >
      <Slider.Track className="track" style={{ '--stops': commits.length } as CSSProperties}>
        <Slider.Range className="range" />
      </Slider.Track>
      {positions.map((seq, index) => (
        <Slider.Thumb
          key={index}
          aria-label={index === positions.length - 1 ? 'Moment' : 'Earlier moment'}
          aria-valuetext={seq === undefined ? 'Now' : `Position ${seq}`}
        />
      ))}
    </Slider.Root>
  );
}
