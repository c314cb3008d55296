// The console's page: chooses the view for the route, and holds the dialogs and messages.

import { usePoll } from "./core/poll.js";
import { currentRoute } from "./core/route.js";
import { closeDialog, openLogin, state, update, useSharedState } from "./core/state.js";
import { Button, Callout } from "./kit/forms.js";
import {
  Fragment,
  h,
  render,
  useEffect,
  useLayoutEffect,
  useRef,
  useState,
  useWindowEvent,
} from "./kit/view.js";
import { Heading } from "./parts/common.js";
import { loaded } from "./parts/loaded.js";
import { AccessForm, LoginDialog } from "./views/access.js";
import { Header } from "./views/header.js";
import { preloadView, VIEWS, View } from "./views/views.js";

const MESSAGE_MS = 8000;

function App() {
  const { about, credentials, generation, needsToken, dialog, isLoggingIn } = useSharedState();
  const poll = usePoll("about", {}, { version: credentials.accessToken ?? "" });
  useLayoutEffect(() => {
    if (poll.data) update({ about: poll.data });
  }, [poll.data]);
  const [route, setRoute] = useState(currentRoute);
  useWindowEvent("hashchange", () => {
    setRoute(currentRoute());
    closeDialog();
  });
  const main = useRef(/** @type {HTMLElement | null} */ (null));
  useLayoutEffect(() => {
    // The link that led here is usually gone, and the focus with it.
    if (state.about && document.activeElement === document.body) {
      main.current?.focus({ preventScroll: true });
    }
  }, [route]);

  const isLocked = needsToken || about?.needsToken === true;
  const isReady = about !== null && !isLocked;
  const views = isReady ? VIEWS.filter(({ isOffered }) => isOffered(about)) : [];
  const view = route.view === "" ? views[0] : views.find(({ name }) => name === route.view);
  let content;
  if (isLocked) content = h(AccessForm, null);
  else if (!about) content = [h(Heading, { title: "Connecting" }), loaded(poll, () => null)];
  else if (view) content = h(View, { key: `${view.name} ${generation}`, view, route });
  else content = h(NoSuchView, null);
  return h(
    Fragment,
    null,
    h(Header, { views: views.map(({ name }) => name), current: view?.name, isReady }),
    h(
      "main",
      { ref: main, class: "stack", tabIndex: -1 },
      isReady && state.hasLoginExpired && h(ExpiredNote, null),
      content,
      h(Message, { message: state.message }),
    ),
    h("div", null, isReady && dialog),
    isReady && isLoggingIn && h(LoginDialog, { about }),
  );
}

function NoSuchView() {
  return h(
    Fragment,
    null,
    h(Heading, { title: "No such view" }),
    h(
      "p",
      null,
      "The link is wrong, or the console was started without the address that this view needs.",
    ),
  );
}

function ExpiredNote() {
  const onDismiss = () => update({ hasLoginExpired: false });
  const actions = [
    h(Button, { label: "Log in again", class: "small", onClick: openLogin }),
    h(Button, { label: "Dismiss", class: "small", onClick: onDismiss }),
  ];
  const text = "Your login has expired. The console now reads the tree anonymously.";
  return h(Callout, { mood: "warn", role: "alert", actions }, text);
}

/** @param {{ message: { text: string } | null }} props */
function Message({ message }) {
  useEffect(() => {
    if (!message) return;
    const timer = setTimeout(() => update({ message: null }), MESSAGE_MS);
    return () => clearTimeout(timer);
  }, [message]);
  return h("div", { class: "message", role: "status" }, message && h("p", null, message.text));
}

preloadView(currentRoute().view);
document.body.replaceChildren();
render(h(App, null), document.body);
