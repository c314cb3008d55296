// The column beside the stages: the commands, the events or the checks, and the inspector below.

/** @import { Script } from "../types.js" */
/** @import { Desk } from "./desk.js" */
import { h, useMemo, useStable } from "../kit/view.js";
import { Choice, Tabs } from "../kit/widgets.js";
import { Checks } from "./checks.js";
import { Commands } from "./commands.js";
import { CHECKS, COMMANDS, EVENTS } from "./desk.js";
import { Events } from "./events.js";
import { Inspector } from "./inspector.js";

/** @param {{ desk: Desk }} props */
export function Sidebar({ desk }) {
  const { player, titles, side, selected, select, tabs, tab, setTab, setVerdict } = desk;
  const { playsCommands, setPlaysCommands, change, onCommand } = desk;
  const { script } = desk.run.playback;
  const scene = desk.scenes[side];
  const { track, cursor } = scene;
  const onScript = useStable((/** @type {Script} */ next) =>
    change({ ...next, check: null }, { at: cursor, plays: "no" }),
  );
  const member = selected?.type === "member" ? track.recording.members[selected.index] : undefined;
  const commands = useMemo(
    () =>
      h(Commands, { track, script, member, playsCommands, setPlaysCommands, onCommand, onScript }),
    [track, member, playsCommands],
  );
  return h(
    "div",
    { class: "sidebar" },
    h(
      "div",
      { class: "panel" },
      h(
        "div",
        { class: "bar" },
        h(Tabs, { label: "Tools", names: tabs, current: tab, onChange: setTab }),
      ),
      titles.length > 1 &&
        tab !== COMMANDS &&
        h(Choice, {
          label: "Side",
          value: String(side),
          options: titles.map((title, at) => [String(at), `${["left", "right"][at]}: ${title}`]),
          onChange: (value) => select(Number(value), null),
        }),
      h(
        "div",
        { class: "tab-panel", role: "tabpanel", "aria-label": tab },
        tab === COMMANDS && commands,
        tab === EVENTS && h(Events, { scene, onSeek: player.seek }),
        tab === CHECKS && h(Checks, { scene, onSeek: player.seek, onVerdict: setVerdict }),
      ),
    ),
    selected &&
      h(Inspector, { scene, item: selected, onCommand, onClose: () => select(side, null) }),
  );
}
