//! `GEOSEARCH`, `GEORADIUS` and their kin.

use bytes::Bytes;

use super::point::Point;
use super::{distance_reply, point_reply, points, unit};
use crate::args::{Args, double, integer, text};
use crate::layout::Kind;
use crate::reply::{Reply, Result, SYNTAX, refused};
use crate::workspace::{Collection, Workspace};
use crate::zset::order::{self, Scored, order_key};

/// The syntax of a command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// `GEORADIUS`, and whether it may store.
    Radius(bool),
    /// `GEORADIUSBYMEMBER`, and whether it may store.
    Member(bool),
    Search,
    SearchStore,
}

#[derive(Clone, Copy, Debug)]
enum Centre<'a> {
    Point(Point),
    Member(&'a Bytes),
}

/// A circle or a box, with the metres from its centre to its edges.
#[derive(Clone, Copy, Debug)]
struct Shape {
    is_box: bool,
    east: f64,
    north: f64,
    /// The metres of the unit of distances.
    unit: f64,
}

#[derive(Debug, Default)]
struct Search<'a> {
    centre: Option<Centre<'a>>,
    shape: Option<Shape>,
    /// Whether the reply has the distance, the score and the point.
    with: [bool; 3],
    is_descending: Option<bool>,
    count: Option<usize>,
    takes_any: bool,
    destination: Option<&'a Bytes>,
    stores_distance: bool,
}

impl Shape {
    fn circle(words: &[Bytes]) -> Result<Shape> {
        let radius = double(&words[0]).map_err(|_| refused("ERR need numeric radius"))?;
        if radius < 0.0 {
            return Err(refused("ERR radius cannot be negative"));
        }
        let unit = unit(&words[1])?;
        Ok(Shape { is_box: false, east: radius * unit, north: radius * unit, unit })
    }

    fn rectangle(words: &[Bytes]) -> Result<Shape> {
        let width = double(&words[0]).map_err(|_| refused("ERR need numeric width"))?;
        let height = double(&words[1]).map_err(|_| refused("ERR need numeric height"))?;
        if width < 0.0 || height < 0.0 {
            return Err(refused("ERR height or width cannot be negative"));
        }
        let unit = unit(&words[2])?;
        Ok(Shape { is_box: true, east: width * unit / 2.0, north: height * unit / 2.0, unit })
    }

    fn contains(self, centre: Point, point: Point) -> bool {
        let corner = Point { latitude: point.latitude, ..centre };
        match self.is_box {
            true => centre.distance(corner) <= self.north && corner.distance(point) <= self.east,
            false => centre.distance(point) <= self.east,
        }
    }
}

/// Takes an option with its values, if it comes next.
fn values<'a>(args: &mut Args<'a>, name: &str, count: usize) -> Option<&'a [Bytes]> {
    (args.0.len() > count && args.eat(name)).then(|| args.0.split_off(..count))?
}

impl<'a> Search<'a> {
    fn parse(words: &'a [Bytes], form: Form) -> Result<Search<'a>> {
        let mut it = Search::default();
        let mut args = Args(match form {
            Form::Radius(_) => {
                it.centre = Some(Centre::Point(Point::parse(&words[2..])?));
                it.shape = Some(Shape::circle(&words[4..])?);
                &words[6..]
            }
            Form::Member(_) => {
                (it.centre, it.shape) =
                    (Some(Centre::Member(&words[2])), Some(Shape::circle(&words[3..])?));
                &words[5..]
            }
            Form::Search => &words[2..],
            Form::SearchStore => {
                it.destination = Some(&words[1]);
                &words[3..]
            }
        });
        while !args.is_empty() {
            let is_search = matches!(form, Form::Search | Form::SearchStore);
            if !(is_search && it.parse_area(&mut args)?) {
                it.parse_option(&mut args, form)?;
            }
        }
        Ok(it)
    }

    /// Takes a centre or a shape, if one comes next that does not contradict an earlier one.
    fn parse_area(&mut self, args: &mut Args<'a>) -> Result<bool> {
        let (is_member, is_box) =
            (self.centre.map(|it| matches!(it, Centre::Member(_))), self.shape.map(|it| it.is_box));
        if is_member != Some(false)
            && let Some(member) = args.option("frommember")
        {
            self.centre = Some(Centre::Member(member));
        } else if is_member != Some(true)
            && let Some(words) = values(args, "fromlonlat", 2)
        {
            self.centre = Some(Centre::Point(Point::parse(words)?));
        } else if is_box != Some(true)
            && let Some(words) = values(args, "byradius", 2)
        {
            self.shape = Some(Shape::circle(words)?);
        } else if is_box != Some(false)
            && let Some(words) = values(args, "bybox", 3)
        {
            self.shape = Some(Shape::rectangle(words)?);
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    fn parse_option(&mut self, args: &mut Args<'a>, form: Form) -> Result<()> {
        let may_store = matches!(form, Form::Radius(true) | Form::Member(true));
        if let Some(at) = ["withdist", "withhash", "withcoord"].iter().position(|it| args.eat(it)) {
            self.with[at] = true;
        } else if args.eat("any") {
            self.takes_any = true;
        } else if let Some(count) = args.option("count") {
            let count = usize::try_from(integer(count)?).ok().filter(|it| *it > 0);
            self.count = Some(count.ok_or(refused("ERR COUNT must be > 0"))?);
        } else if may_store && let Some(name) = args.option("store") {
            (self.destination, self.stores_distance) = (Some(name), false);
        } else if may_store && let Some(name) = args.option("storedist") {
            (self.destination, self.stores_distance) = (Some(name), true);
        } else if form == Form::SearchStore && args.eat("storedist") {
            self.stores_distance = true;
        } else {
            self.is_descending = Some(args.either("asc", "desc").map_err(|_| SYNTAX)?);
        }
        Ok(())
    }

    /// Checks the options against each other.
    fn area(&self, command: &[u8], form: Form) -> Result<(Centre<'a>, Shape)> {
        if self.destination.is_some() && self.with.contains(&true) {
            let what = if form == Form::SearchStore {
                "GEOSEARCHSTORE"
            } else {
                "STORE option in GEORADIUS"
            };
            return Err(format!(
                "ERR {what} is not compatible with WITHDIST, WITHHASH and WITHCOORD options"
            )
            .into());
        }
        let missing = |options| {
            format!("ERR exactly one of {options} can be specified for {}", text(command))
        };
        let centre = self.centre.ok_or_else(|| missing("FROMMEMBER or FROMLONLAT"))?;
        let shape = self.shape.ok_or_else(|| missing("BYRADIUS and BYBOX"))?;
        if self.takes_any && self.count.is_none() {
            return Err(refused("ERR the ANY argument requires COUNT argument"));
        }
        Ok((centre, shape))
    }

    /// Returns the members in a shape, each with its distance in the unit.
    fn find(
        &self,
        space: &Workspace<'_>,
        set: &Collection,
        centre: Point,
        shape: Shape,
    ) -> Result<Vec<(Scored, f64)>> {
        let (mut found, count) = (Vec::new(), self.count.unwrap_or(usize::MAX));
        for (start, end) in centre.surroundings(shape.east, shape.north) {
            let span = order::between(&order_key(start as f64, b""), &order_key(end as f64, b""));
            let members =
                order::read(space, set, span)?.into_iter().map(|it| (Point::of(it.1), it));
            let within = members.filter(|(point, _)| shape.contains(centre, *point));
            found.extend(within.map(|(point, it)| (it, centre.distance(point) / shape.unit)));
            if self.takes_any && found.len() >= count {
                found.truncate(count);
                break;
            }
        }
        match self.is_descending {
            Some(true) => found.sort_by(|one, other| other.1.total_cmp(&one.1)),
            None if self.count.is_none() || self.takes_any => {}
            _ => found.sort_by(|one, other| one.1.total_cmp(&other.1)),
        }
        found.truncate(count);
        Ok(found)
    }

    fn reply(&self, ((member, score), distance): (Scored, f64)) -> Reply {
        if !self.with.contains(&true) {
            return member.into();
        }
        let facts =
            [distance_reply(distance), (score as u64).into(), point_reply(Point::of(score))];
        let facts = facts
            .into_iter()
            .zip(self.with)
            .filter(|(_, is_wanted)| *is_wanted)
            .map(|(fact, _)| fact);
        Reply::array([member.into()].into_iter().chain(facts))
    }
}

pub(crate) fn run(space: &mut Workspace<'_>, words: &[Bytes], form: Form) -> Result {
    let name = &words[if form == Form::SearchStore { 2 } else { 1 }];
    let set = space.open(name, Kind::SortedSet)?;
    let search = Search::parse(words, form)?;
    let found = match (set, search.area(&words[0], form)?) {
        (None, _) => Vec::new(),
        (Some(set), (Centre::Point(point), shape)) => search.find(space, &set, point, shape)?,
        (Some(set), (Centre::Member(member), shape)) => {
            let point = points(space, name, std::slice::from_ref(member))?.pop().flatten();
            search.find(
                space,
                &set,
                point.ok_or(refused("ERR could not decode requested zset member"))?,
                shape,
            )?
        }
    };
    let Some(destination) = search.destination else {
        return Ok(Reply::array(found.into_iter().map(|it| search.reply(it))));
    };
    let scored = |((member, score), distance)| {
        (member, if search.stores_distance { distance } else { score })
    };
    let members: Vec<_> = found.into_iter().map(scored).collect();
    order::store(space, destination, &members, order::is_large(&members))
}
